//! `oxkeeper-operator run`: waits for the Lease, and then runs the controllers.

use std::collections::BTreeSet;
use std::sync::Arc;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use oxkeeper_cli_common::Failure;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tracing_subscriber::EnvFilter;

use crate::connect::connect;
use crate::context::Context;
use crate::lease::Lease;
use crate::metrics::Metrics;
use crate::objects::MANAGER;
use crate::{cluster, http, znode};

/// The flags of `oxkeeper-operator run`.
#[derive(Args)]
#[command(after_help = "The operator must reach the IP addresses of pods, so run it in the \
    Kubernetes cluster. RUST_LOG sets the log level.")]
pub struct RunArgs {
    /// A namespace to manage. The flag may be repeated [default: the operator's own]
    #[arg(long, short, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    namespace: Vec<String>,
    /// Manage all namespaces
    #[arg(long, short = 'A', conflicts_with = "namespace")]
    all_namespaces: bool,
    /// The Lease in the operator's own namespace that elects one active operator
    #[arg(long, value_name = "NAME", default_value = MANAGER)]
    lease: String,
    /// The address for /metrics, /livez and /readyz, as HOST:PORT, or :PORT for all interfaces
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8080")]
    listen: String,
    /// The name of this operator in the Lease and in events. Each replica needs its own
    #[arg(long, value_name = "NAME", env = "POD_NAME", value_parser = NonEmptyStringValueParser::new())]
    pod_name: String,
    /// The operator's own namespace [default: that of the service account or the kubeconfig]
    #[arg(long, value_name = "NAME", env = "POD_NAMESPACE")]
    pod_namespace: Option<String>,
}

/// Runs until a signal arrives, or the Lease is lost.
pub async fn run(args: RunArgs) -> Result<(), Failure> {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info"));
    tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).with_target(false).init();
    let mut terminate = signal(SignalKind::terminate())
        .map_err(|error| Failure::new(format!("cannot handle SIGTERM: {error}")))?;
    let listener = http::listen(&args.listen).await.map_err(|error| {
        Failure::new(format!("cannot listen on {}: {error}", args.listen)).hint("Change --listen.")
    })?;
    // A refused eviction must not be repeated without a new observation.
    let client = connect(false).map_err(|error| {
        Failure::new(format!("cannot find the Kubernetes API server: {error}"))
            .hint("Run the operator in a pod with a service account token, or set KUBECONFIG.")
    })?;
    let namespace = args.pod_namespace.unwrap_or_else(|| client.default_namespace().to_owned());
    let mut watched: BTreeSet<_> = args.namespace.into_iter().map(Some).collect();
    if watched.is_empty() {
        watched.insert((!args.all_namespaces).then(|| namespace.clone()));
    }
    let metrics = Metrics::default();
    let context = Arc::new(Context { client, namespace, identity: args.pod_name, metrics });
    tokio::spawn(http::serve(listener, context.clone()));

    let mut lease = Lease::new(&context, &args.lease);
    tokio::select! {
        failure = lead(&context, &mut lease, watched) => return Err(failure),
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    tracing::info!("Stopping. The ensembles keep serving.");
    Ok(lease.release().await?)
}

/// Runs the controllers while this operator holds the Lease. Dropping the future stops them.
async fn lead(
    context: &Arc<Context>,
    lease: &mut Lease<'_>,
    watched: BTreeSet<Option<String>>,
) -> Failure {
    lease.acquire().await;
    let mut controllers = JoinSet::new();
    for namespace in watched {
        tracing::info!(
            "Managing the clusters in {}.",
            namespace.as_deref().unwrap_or("all namespaces")
        );
        controllers.spawn(znode::controller(context.clone(), namespace.clone()));
        controllers.spawn(cluster::controller(context.clone(), namespace));
    }
    tokio::select! {
        failure = lease.keep() => failure,
        _ = controllers.join_next() => Failure::new("a controller has stopped unexpectedly"),
    }
}
