//! Debian's packages. Servers are unpacked into the cache, because installing one would enable its
//! service. Compilers, libraries and command-line tools are installed system-wide.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{add_program, jars, once, venv};
use crate::tools::{self, Failure, Outcome, command, compat_cache, on_path, output};

/// The packages that are installed system-wide, each with a file that shows that it is there.
const SYSTEM: [(&str, &str); 10] = [
    // Scripts in the root file systems of the tests run with the system's Python.
    ("python3", "/usr/bin/python3"),
    ("openssl", "/usr/bin/openssl"),
    ("runc", "/usr/sbin/runc"),
    ("iproute2", "/usr/share/doc/iproute2"),
    ("nftables", "/usr/sbin/nft"),
    ("rsync", "/usr/bin/rsync"),
    // The slow volume is formatted with these two.
    ("e2fsprogs", "/usr/share/doc/e2fsprogs"),
    ("xfsprogs", "/usr/share/doc/xfsprogs"),
    // The feature `gssapi` is built with these two.
    ("libkrb5-dev", "/usr/include/gssapi/gssapi_krb5.h"),
    ("libclang-dev", "/usr/share/doc/libclang-dev"),
];

/// ZooKeeper 3.8.0 and its libraries, each with the jars that it adds to the class path.
const ZOOKEEPER: [(&str, &str); 14] = [
    ("zookeeper", ""),
    ("libzookeeper-java", "zookeeper zookeeper-jute"),
    ("libcommons-cli-java", "commons-cli"),
    ("libcommons-io-java", "commons-io"),
    ("libdropwizard-metrics-java", "metrics-core"),
    ("libjackson2-annotations-java", "jackson-annotations"),
    ("libjackson2-core-java", "jackson-core"),
    ("libjackson2-databind-java", "jackson-databind"),
    ("libjctools-java", "jctools-core"),
    (
        "libjetty9-java",
        "jetty9-http jetty9-io jetty9-security jetty9-server jetty9-servlet jetty9-util",
    ),
    (
        "libnetty-java",
        "netty-buffer netty-codec netty-common netty-handler netty-resolver netty-transport \
         netty-transport-native-epoll netty-transport-native-unix-common",
    ),
    ("libservlet-api-java", "servlet-api"),
    ("libslf4j-java", "slf4j-api slf4j-simple"),
    ("libsnappy-java", "snappy-java"),
];

/// Replaces Debian's `zkEnv.sh`, which names the system's directories.
const ZOOKEEPER_ENVIRONMENT: &str = r#"JAVA=java
CLASSPATH="$ZOOBINDIR/../*"
JVMFLAGS=-Dorg.slf4j.simpleLogger.defaultLogLevel=off
"#;

/// A KDC, its tools, and the libraries that `libkrb5-dev` does not bring.
const KERBEROS: [&str; 8] = [
    "krb5-kdc",
    "krb5-admin-server",
    "krb5-user",
    "libev4",
    "libss2",
    "libverto1",
    "libverto-libev1",
    "libfaketime",
];

/// Installs the missing packages of [`SYSTEM`].
pub fn system_packages() -> Outcome {
    let missing = SYSTEM.iter().filter(|(_, file)| !Path::new(file).exists());
    install(&missing.map(|(name, _)| *name).collect::<Vec<_>>())
}

/// Installs the packages `missing` system-wide.
pub fn install(missing: &[&str]) -> Outcome {
    if missing.is_empty() {
        return Ok(());
    }
    if !on_path("apt-get") {
        return Err(Failure(format!(
            "apt-get is missing; install {} yourself",
            missing.join(", ")
        )));
    }
    update()?;
    let mut install = as_root(&["apt-get", "install", "-qq", "-y", "--no-install-recommends"])?;
    tools::run(install.args(missing).env("DEBIAN_FRONTEND", "noninteractive").stdout(Stdio::null()))
}

/// Unpacks ZooKeeper 3.8.0, and collects its jars and `zkCli.sh` in `zookeeper-3.8.0`.
pub fn zookeeper() -> Outcome {
    let directory = jars("3.8.0");
    let wanted = format!("{ZOOKEEPER:?}\n{ZOOKEEPER_ENVIRONMENT}");
    once(&directory.join("installed.txt"), &wanted, || {
        let share = unpack("zookeeper", &ZOOKEEPER.map(|(package, _)| package))?.join("usr/share");
        fs::create_dir_all(directory.join("bin"))?;
        for name in ZOOKEEPER.iter().flat_map(|(_, jars)| jars.split_whitespace()) {
            let jar = format!("{name}.jar");
            fs::copy(share.join("java").join(&jar), directory.join(&jar))
                .map_err(|error| format!("cannot copy Debian's {jar}: {error}"))?;
        }
        fs::copy(share.join("zookeeper/bin/zkCli.sh"), directory.join("bin/zkCli.sh"))?;
        Ok(fs::write(directory.join("bin/zkEnv.sh"), ZOOKEEPER_ENVIRONMENT)?)
    })
}

/// Unpacks Prometheus, and adds the programs `prometheus` and `promtool`.
pub fn prometheus() -> Outcome {
    once(&compat_cache().join("debian-prometheus/installed.txt"), "prometheus", || {
        unpack("prometheus", &["prometheus"])?;
        ["prometheus", "promtool"].into_iter().try_for_each(|name| {
            add_program(name, &format!(r#"exec "$cache/debian-prometheus/usr/bin/{name}" "$@""#))
        })
    })
}

/// Unpacks a container registry, for the test of `cargo xtask publish`.
pub fn registry() -> Outcome {
    once(&compat_cache().join("debian-registry/installed.txt"), "registry", || {
        unpack("registry", &["docker-registry"])?;
        add_program(
            "docker-registry",
            r#"exec "$cache/debian-registry/usr/bin/docker-registry" "$@""#,
        )
    })
}

/// Installs QEMU, and unpacks Debian's kernel and a static BusyBox for its guest.
pub fn guest() -> Outcome {
    if !on_path("qemu-system-x86_64") {
        install(&["qemu-system-x86"])?;
    }
    once(&compat_cache().join("debian-guest/installed.txt"), "guest", || {
        // The name of the kernel's package contains its version.
        update()?;
        let needs = output(&mut command("apt-cache", &["depends", "linux-image-amd64"]))?;
        let kernel = needs.lines().find_map(|line| line.trim().strip_prefix("Depends: "));
        let kernel = kernel.ok_or("Debian's package lists have no kernel for x86-64")?;
        unpack("guest", &[kernel, "busybox-static"]).map(drop)
    })
}

/// Unpacks a KDC, and adds its programs. They find their libraries and plugins in the cache.
pub fn kerberos() -> Outcome {
    // kazoo's SASL library needs it. pip compiles it with the headers of `libkrb5-dev`.
    venv::add("pykerberos", "1.2.4")?;
    let directory = compat_cache().join("debian-kerberos");
    let (shown, triple) = (directory.display(), format!("{}-linux-gnu", std::env::consts::ARCH));
    let environment = format!(
        "export LD_LIBRARY_PATH=\"{shown}/usr/lib/{triple}:{shown}/lib/{triple}\"\n\
         export KRB5_CONFIG=\"$KRB5_CONFIG:{shown}/plugins.conf\""
    );
    once(&directory.join("installed.txt"), &format!("{KERBEROS:?}\n{environment}"), || {
        unpack("kerberos", &KERBEROS)?;
        let plugins = format!("db_module_dir = {shown}/usr/lib/{triple}/krb5/plugins/kdb");
        fs::write(directory.join("plugins.conf"), format!("[dbmodules]\n{plugins}\n"))?;
        for path in ["sbin/krb5kdc", "sbin/kdb5_util", "sbin/kadmin.local", "bin/kinit"] {
            let script = format!("{environment}\nexec \"{shown}/usr/{path}\" \"$@\"");
            add_program(path.rsplit('/').next().unwrap_or(path), &script)?;
        }
        Ok(())
    })
}

/// Downloads exactly these packages and unpacks them into `debian-<name>` in the cache, without
/// running their scripts. Returns that directory.
fn unpack(name: &str, packages: &[&str]) -> Outcome<PathBuf> {
    let directory = compat_cache().join(format!("debian-{name}"));
    let archives = directory.join("archives");
    fs::create_dir_all(&archives)?;
    // apt's own user may not write to the cache.
    let mut download = command("apt-get", &["download", "-qq", "-oAPT::Sandbox::User="]);
    download.args(packages).current_dir(&archives);
    // Old package lists may name versions that are gone, and a new machine has no lists.
    if tools::run(&mut download).is_err() {
        update()?;
        tools::run(&mut download)?;
    }
    for archive in fs::read_dir(&archives)? {
        output(command("dpkg-deb", &["--extract"]).arg(archive?.path()).arg(&directory))?;
    }
    Ok(directory)
}

/// Downloads a source package into `directory`, and unpacks it with Debian's patches. Returns the
/// root of its files.
pub fn source(package: &str, directory: &Path) -> Outcome<PathBuf> {
    let files = directory.join("source");
    if files.exists() {
        return Ok(files);
    }
    output(apt_with_sources(directory)?.args(["source", package]))?;
    let shown = directory.display();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.join("debian/changelog").exists() {
            fs::rename(path, &files)?;
            return Ok(files);
        }
    }
    Err(Failure(format!("apt-get did not unpack the sources of {package} in {shown}")))
}

/// Downloads the files of source packages into `out`. Each is named as `PACKAGE=VERSION`.
pub fn download_sources(packages: &BTreeSet<String>, lists: &Path, out: &Path) -> Outcome {
    fs::create_dir_all(out)?;
    let mut apt = apt_with_sources(lists)?;
    tools::run(
        apt.args(["source", "--download-only", "--only-source"]).args(packages).current_dir(out),
    )
}

/// An `apt-get` in `directory` that knows the source packages.
///
/// Most machines list no source archives. This reads those that belong to the machine's binary
/// archives, and keeps their package lists in `directory`, so that apt's settings stay unchanged.
fn apt_with_sources(directory: &Path) -> Outcome<Command> {
    fs::create_dir_all(directory.join("lists/partial"))?;
    fs::create_dir_all(directory.join("sources.list.d"))?;
    // `indextargets` shows only archives whose lists were downloaded.
    update()?;
    let format = "deb-src $(REPO_URI) $(RELEASE) main";
    let mut archives = command("apt-get", &["indextargets", "--format", format]);
    archives.args(["Origin: Debian", "Identifier: Packages", "Component: main"]);
    fs::write(directory.join("sources.list"), output(&mut archives)?)?;
    let shown = directory.display();
    let apt = || {
        let mut apt = command("apt-get", &["-qq", "-oAPT::Sandbox::User="]);
        apt.arg(format!("-oDir::Etc::SourceList={shown}/sources.list"))
            .arg(format!("-oDir::Etc::SourceParts={shown}/sources.list.d"))
            .arg(format!("-oDir::State::Lists={shown}/lists"))
            .arg(format!("-oDir::Cache={shown}"))
            .current_dir(directory);
        apt
    };
    output(apt().arg("update"))?;
    Ok(apt())
}

fn update() -> Outcome {
    tools::run(&mut as_root(&["apt-get", "update", "-qq"])?)
}

/// The command as root: through sudo if this process is not root.
pub fn as_root(args: &[&str]) -> Outcome<Command> {
    let is_root = output(&mut command("id", &["-u"]))?.trim() == "0";
    if is_root {
        return Ok(command(args[0], &args[1..]));
    }
    if !on_path("sudo") {
        return Err(Failure(format!("not root and no sudo; run `{}` as root", args.join(" "))));
    }
    Ok(command("sudo", args))
}
