"""A Kerberos realm of a moment: its KDC on loopback, its principals, and what each side is configured with."""

import os
import subprocess

from compat.support.harness import free_port, until

REALM = "OXKEEPER.TEST"
MODULE = "com.sun.security.auth.module.Krb5LoginModule"


class Realm:
    """Files are in `folder`; the KDC runs between `start` and `stop`."""

    def __init__(self, folder, lifetime="1h"):
        self.folder = folder
        self.port = free_port()
        self.config = folder / "krb5.conf"
        self.process = None
        self.principals = set()
        folder.mkdir(exist_ok=True)
        self.config.write_text(f"""
[libdefaults]
 default_realm = {REALM}
 dns_lookup_kdc = false
 dns_lookup_realm = false
 dns_canonicalize_hostname = false
 rdns = false
 udp_preference_limit = 1
 ticket_lifetime = {lifetime}
[realms]
 {REALM} = {{
  kdc = 127.0.0.1:{self.port}
 }}
""")
        (folder / "kdc.conf").write_text(f"""
[realms]
 {REALM} = {{
  database_name = {folder}/principal
  key_stash_file = {folder}/stash
  acl_file = {folder}/acl
  kdc_listen = ""
  kdc_tcp_listen = 127.0.0.1:{self.port}
 }}
[logging]
 kdc = FILE:{folder}/kdc.log
""")
        self.run("kdb5_util", "create", "-s", "-P", "master")

    @property
    def environment(self):
        """For processes that use the C library."""
        return {
            "KRB5_CONFIG": str(self.config),
            "KRB5_KDC_PROFILE": str(self.folder / "kdc.conf"),
            "KRB5RCACHEDIR": str(self.folder),
            "KRB5CCNAME": f"FILE:{self.folder}/cache",
        }

    def run(self, program, *words, script=None):
        env = {**os.environ, **self.environment}
        done = subprocess.run([program, *words], input=script, env=env, capture_output=True, text=True, timeout=30)
        assert done.returncode == 0, f"{program}: {done.stdout}{done.stderr}"
        return done.stdout

    def start(self):
        with (self.folder / "kdc.out").open("ab") as out:
            env = {**os.environ, **self.environment}
            self.process = subprocess.Popen(["krb5kdc", "-n"], env=env, stdout=out, stderr=out)
        until(lambda: "commencing operation" in self.log(), 10, lambda: f"the KDC runs\n{self.log()}")
        return self

    def stop(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait(10)
            self.process = None
            (self.folder / "kdc.log").unlink()

    def log(self):
        path = self.folder / "kdc.log"
        return path.read_text() if path.exists() else ""

    def keytab(self, *principals):
        """A file with the keys of these principals, which are made if they are not there."""
        path = self.folder / f"{principals[0].replace('/', '-')}.keytab"
        if not path.exists():
            new = [name for name in principals if name not in self.principals]
            self.principals.update(new)
            lines = [f"addprinc -randkey {name}" for name in new]
            lines += [f"ktadd -norandkey -k {path} {name}" for name in principals]
            self.run("kadmin.local", script="\n".join(lines) + "\n")
        return path

    def log_in(self, principal, *options):
        """Fetches a ticket for the C library of this process."""
        self.run("kinit", "-k", "-t", str(self.keytab(principal)), *options, principal)

    def section(self, name, principal):
        """A section of a JAAS file, by which a principal logs in or is logged in to."""
        keytab = self.keytab(principal)
        return (
            f'{name} {{ {MODULE} required useKeyTab=true keyTab="{keytab}" storeKey=true useTicketCache=false '
            f'principal="{principal}@{REALM}"; }};\n'
        )

    def flags(self, path, text):
        """Process properties with this JAAS file."""
        path.write_text(text)
        return [f"-Djava.security.auth.login.config={path}", f"-Djava.security.krb5.conf={self.config}"]
