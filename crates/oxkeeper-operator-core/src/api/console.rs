//! The part of a cluster's spec that configures the web console.

use serde_json::{Value, json};

use super::ClientService;

sections! {
    /// The Deployment of the web console.
    pub struct Console {
        /// Runs the console. Without usersSecret or proxy.secret, it has no Service: use
        /// `kubectl port-forward`, and the sign-in link in its log.
        pub enabled: bool,
        /// The subtrees that users may change, such as /app or /. Without any, it is read-only.
        pub allow_writes: Vec<String>,
        /// Mounts backup.age.identitySecret, so that the console can show znodes from an encrypted
        /// backup.
        pub backup_identity: bool,
        /// The console's requests and limits. The default requests 50m of CPU and 128Mi of memory,
        /// and limits the memory to 512Mi.
        pub resources: Value = json!({}),
        /// The address in the browser, such as `https://zk.example.com`. Logins need it.
        pub url: String,
        /// A Secret whose key `users` has lines from `oxkeeper console user`. It needs tlsSecret.
        pub users_secret: String,
        /// A Secret with tls.crt and tls.key, with which the console serves HTTPS.
        pub tls_secret: String,
        /// Instead of usersSecret, an HTTPS proxy that authenticates the users.
        pub proxy: ConsoleProxy,
        /// The Service of a console with logins. Its port is 443 with tlsSecret, and 80 without.
        pub service: ClientService,
        /// The NetworkPolicy peers that may connect to the console. The default is the namespaces
        /// with the label zookeeper-console=true.
        pub clients: Vec<Value>,
    }

    /// The proxy that authenticates the console's users.
    pub struct ConsoleProxy {
        /// A Secret whose key `secret` is what the proxy sends in the header
        /// X-Oxkeeper-Proxy-Secret.
        pub secret: String,
        /// The header in which the proxy sends the user's name.
        pub user_header: String = "X-Forwarded-User".into(),
        /// The users who get the role admin.
        pub admins: Vec<String>,
    }
}

impl Console {
    /// Whether users log in with a password or through a proxy. Otherwise the console listens only
    /// on the pod's loopback address.
    pub fn has_logins(&self) -> bool {
        !self.users_secret.is_empty() || !self.proxy.secret.is_empty()
    }
}
