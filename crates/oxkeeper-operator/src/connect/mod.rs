//! Connects to the API server of the current kubectl context, or else to that of this pod.
//!
//! `Config::infer` is not used, because its rules for proxies differ from kubectl's. For example,
//! it refuses the whole kubeconfig if `NO_PROXY` ends with a comma.

mod proxy;

use kube::config::{ExecAuthCluster, Kubeconfig};
use kube::{Client, Config};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Returns a client. With `retries`, it repeats requests that the API server has throttled.
pub fn connect(retries: bool) -> Result<Client> {
    let file = Kubeconfig::read().map_err(Into::into);
    let mut config = file.and_then(current_context).or_else(|error| {
        // A pod reaches its own API server directly, even if a webhook has given it a proxy.
        Config::incluster().map_err(|in_pod| format!("{error}; and as a pod: {in_pod}"))
    })?;
    config.default_retry = retries;
    Ok(Client::try_from(config)?)
}

fn current_context(file: Kubeconfig) -> Result<Config> {
    let current = file.current_context.unwrap_or_default();
    let context = file.contexts.into_iter().find(|it| it.name == current);
    let context =
        context.and_then(|it| it.context).ok_or("the kubeconfig has no current context")?;
    let cluster = file.clusters.into_iter().find(|it| it.name == context.cluster);
    let cluster = cluster.and_then(|it| it.cluster).unwrap_or_default();
    let user = file.auth_infos.into_iter().find(|it| Some(&it.name) == context.user.as_ref());
    let server = cluster.server.as_ref().ok_or("the kubeconfig's current context has no server")?;

    let mut config = Config::new(server.parse()?);
    // This conversion loads the CA, from the kubeconfig or from the file that it names.
    let loaded = ExecAuthCluster::try_from(&cluster)?;
    if let Some(pem) = &loaded.certificate_authority_data {
        let certificates = CertificateDer::pem_slice_iter(pem).map(|it| Ok(it?.to_vec()));
        config.root_cert = Some(certificates.collect::<Result<_>>()?);
    }
    config.auth_info = user.and_then(|it| it.auth_info).unwrap_or_default();
    if let Some(plugin) = config.auth_info.exec.as_mut().filter(|it| it.provide_cluster_info) {
        plugin.cluster = Some(loaded);
    }
    config.default_namespace = context.namespace.unwrap_or(config.default_namespace);
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or_default();
    config.tls_server_name = cluster.tls_server_name;
    config.proxy_url =
        proxy::choose(&config.cluster_url, cluster.proxy_url, |name| std::env::var(name).ok())?;
    Ok(config)
}
