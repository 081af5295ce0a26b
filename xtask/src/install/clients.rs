//! ZooKeeper's C client and go-zookeeper, for the tests in `compat/native_clients`.

use std::fs;
use std::path::Path;

use super::{debian, jars, once, require};
use crate::tools::{self, Outcome, command, compat_cache, output};

/// The packages that are installed system-wide, each with a file that shows that it is there.
const PACKAGES: [(&str, &str); 8] = [
    ("libzookeeper-mt-dev", "/usr/include/zookeeper/zookeeper.h"),
    ("gcc", "/usr/bin/gcc"),
    // The others are for the build with TLS and SASL.
    ("make", "/usr/bin/make"),
    ("cmake", "/usr/bin/cmake"),
    ("dpkg-dev", "/usr/bin/dpkg-source"),
    ("libssl-dev", "/usr/include/openssl/ssl.h"),
    ("libsasl2-dev", "/usr/include/sasl/sasl.h"),
    ("libsasl2-modules", "/usr/share/doc/libsasl2-modules"),
];

/// The options of the C client's build with TLS and SASL.
const CMAKE_OPTIONS: [&str; 5] = [
    "-Wno-dev",
    "-DWITH_OPENSSL=ON",
    "-DWITH_CYRUS_SASL=ON",
    "-DWANT_CPPUNIT=OFF",
    // Version 3.8.0 calls this function for a log message, and OpenSSL 3 has removed it.
    "-DCMAKE_C_FLAGS=-w '-DFIPS_mode()=0'",
];

/// Installs both clients. The tests compile their own driver programs.
pub fn native_clients() -> Outcome {
    let missing = PACKAGES.iter().filter(|(_, file)| !Path::new(file).exists());
    require("go", "Go 1.27")?;
    debian::install(&missing.map(|(name, _)| *name).collect::<Vec<_>>())?;
    let module = tools::root().join("compat/native_clients/go");
    tools::run(command("go", &["mod", "download"]).current_dir(module))?;
    c_client_with_tls_and_sasl()
}

/// Compiles the C client of Debian's source package into `zookeeper-c` in the cache, because
/// Debian's binary package has neither TLS nor SASL.
fn c_client_with_tls_and_sasl() -> Outcome {
    let prefix = compat_cache().join("zookeeper-c");
    let query = ["--show", "--showformat=${source:Version}", "libzookeeper-mt-dev"];
    let version = output(&mut command("dpkg-query", &query))?;
    once(&prefix.join("installed.txt"), &format!("{version} {CMAKE_OPTIONS:?}"), || {
        let sources = debian::source("zookeeper", &prefix.join(&version))?;
        let client = sources.join("zookeeper-client/zookeeper-client-c");
        let (generated, build) = (client.join("generated"), client.join("build"));
        fs::create_dir_all(&generated)?;
        let mut jute = command("java", &["-cp"]);
        jute.arg(jars("3.8.0").join("zookeeper-jute.jar"))
            .args(["org.apache.jute.compiler.generated.Rcc", "-l", "c"])
            .arg(sources.join("zookeeper-jute/src/main/resources/zookeeper.jute"));
        tools::run(jute.current_dir(&generated))?;
        output(command("cmake", &CMAKE_OPTIONS).arg("-S").arg(&client).arg("-B").arg(&build))?;
        output(command("cmake", &["--build"]).arg(&build).args(["--target", "zookeeper"]))?;

        // The CMake project has no rule to install.
        let headers = prefix.join("include/zookeeper");
        fs::create_dir_all(&headers)?;
        fs::copy(generated.join("zookeeper.jute.h"), headers.join("zookeeper.jute.h"))?;
        for header in tools::files_below(&client.join("include"))? {
            fs::copy(client.join("include").join(&header), headers.join(&header))?;
        }
        for library in ["libzookeeper.a", "libhashtable.a"] {
            fs::copy(build.join(library), prefix.join(library))?;
        }
        Ok(())
    })
}
