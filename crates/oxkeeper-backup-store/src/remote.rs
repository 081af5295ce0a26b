//! A real store, whose requests run on a small runtime of its own.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutMode};
use oxkeeper_backup::store::{Listing, Pending};
use oxkeeper_backup::{MAX_RECORD_BYTES, Store, StoreError};
use oxkeeper_config::{BackupLocation, BackupStoreConfig, Cloud};
use oxkeeper_files::escape;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tracing::instrument::WithSubscriber;

use crate::credentials::Variables;
use crate::encryption::Keys;
use crate::explain::{self, Answer};
use crate::{OpenError, cloud, folder};

/// Maximum number of objects that are deleted in parallel, each over its own connection.
const PARALLEL_DELETES: usize = 4;
/// Maximum number of threads for the file operations of a folder.
const FILE_THREADS: usize = 4;
/// How long closing a store waits for file operations, which may hang on a network file system.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);
/// No object of a backup is larger than this, so a larger one is not loaded into memory.
const MAX_OBJECT_BYTES: u64 = 2 * MAX_RECORD_BYTES as u64;

/// A folder or a bucket, with the keys for it. Clones share their connections.
///
/// A request starts when it is made, and is aborted when its answer is dropped. The store may be
/// used and dropped on any thread, inside or outside a tokio runtime.
#[derive(Clone)]
pub struct Remote {
    backend: Arc<Backend>,
    keys: Arc<Keys>,
    executor: Arc<Executor>,
    /// Limits the requests in flight through this clone.
    permits: Arc<Semaphore>,
}

/// Opens a store. It sends no request and creates nothing, so a missing folder is an error.
pub fn open(config: &BackupStoreConfig) -> Result<Remote, OpenError> {
    Remote::new(config, false, &Variables::of_process())
}

/// Opens a store for uploads. A missing folder is created with mode 0700; a bucket must exist.
pub fn open_or_create(config: &BackupStoreConfig) -> Result<Remote, OpenError> {
    Remote::new(config, true, &Variables::of_process())
}

impl Remote {
    pub(crate) fn new(
        config: &BackupStoreConfig,
        create: bool,
        environment: &Variables,
    ) -> Result<Remote, OpenError> {
        let location = config.check().map_err(OpenError::Invalid)?;
        let keys = Keys::load(config)?;
        let (mut description, mut secrets) = (config.url.clone(), Vec::new());
        let objects: Box<dyn ObjectStore> = match &location {
            BackupLocation::Folder(top) => Box::new(folder::open(top, create)?),
            BackupLocation::Bucket { cloud, bucket, .. } => {
                let variables = Variables::load(*cloud, config, environment)?;
                let objects = cloud::open((*cloud, bucket), config, &variables, environment)?;
                if let Some(endpoint) = cloud::endpoint(config, &variables) {
                    description = format!("{description} at {endpoint}");
                }
                secrets = variables.secrets();
                objects
            }
        };
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .max_blocking_threads(FILE_THREADS)
            .thread_name("backup-store")
            .enable_all()
            .build()
            .map_err(|error| {
                OpenError::Unavailable(format!(
                    "cannot start a thread for the backup store: {error}. Check the limits for \
                     threads and open files"
                ))
            })?;
        let (url, conditional_put) = (config.url.clone(), config.conditional_put);
        let backend = Backend { objects, location, url, description, secrets, conditional_put };
        Ok(Remote {
            backend: Arc::new(backend),
            keys: Arc::new(keys),
            executor: Arc::new(Executor(Some(runtime))),
            permits: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
        })
    }

    /// The URL or path of the backup. It contains no secret.
    pub fn url(&self) -> &str {
        &self.backend.url
    }

    /// Whether new objects are encrypted.
    pub fn encrypts(&self) -> bool {
        self.keys.encrypts()
    }

    /// Whether a private key was given, with which encrypted objects can be read.
    pub fn decrypts(&self) -> bool {
        self.keys.decrypts()
    }

    /// A clone that has at most `requests` in flight. Further ones wait for their turn.
    pub(crate) fn limited(&self, requests: usize) -> Remote {
        Remote { permits: Arc::new(Semaphore::new(requests)), ..self.clone() }
    }

    /// Starts a request. It gets only the backend, because a task must not own its runtime.
    fn start<T, F>(&self, request: impl FnOnce(Arc<Backend>) -> F) -> Pending<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, StoreError>> + Send + 'static,
    {
        let runtime = self.executor.0.as_ref().expect("only drop takes the runtime");
        let (request, permits) = (request(self.backend.clone()), self.permits.clone());
        let mut task = Task(runtime.spawn(async move {
            let _permit = permits.acquire().await;
            // The clients log each retry, and their lines may quote signed URLs.
            request.with_subscriber(tracing::Dispatch::none()).await
        }));
        let store = self.clone();
        // A caller may block a task of another runtime on this answer. That task's cooperative
        // budget would never be refilled, and the answer would stay pending forever.
        Box::pin(tokio::task::coop::unconstrained(async move {
            let answer = (&mut task.0).await;
            drop(task);
            answer.unwrap_or_else(|_| {
                Err(StoreError::Failed(format!(
                    "a request to the backup store {} ended in an internal error. Check the \
                     credentials and the endpoint for invalid characters",
                    store.backend.description
                )))
            })
        }))
    }
}

impl fmt::Debug for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Remote").field(&self.backend.description).finish()
    }
}

impl Store for Remote {
    fn put(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.start(|backend| backend.write(name.to_owned(), bytes, false))
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.start(|backend| backend.write(name.to_owned(), bytes, true))
    }

    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        self.start(|backend| backend.read(name.to_owned()))
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        self.start(|backend| backend.list(folder.to_owned()))
    }

    fn delete(&self, names: Vec<String>) -> Pending<()> {
        self.start(|backend| backend.delete(names))
    }

    fn encrypt(&self, plaintext: &[u8]) -> Option<Result<Vec<u8>, StoreError>> {
        self.keys.encrypts().then(|| self.keys.encrypt(plaintext))
    }

    fn decrypt(&self, name: &str, ciphertext: &[u8]) -> Result<Vec<u8>, StoreError> {
        self.keys.decrypt(name, ciphertext)
    }
}

/// Owns the runtime, and ends its threads when it is dropped.
struct Executor(Option<Runtime>);

impl Drop for Executor {
    fn drop(&mut self) {
        let Some(runtime) = self.0.take() else { return };
        match tokio::runtime::Handle::try_current() {
            // tokio forbids waiting for a runtime inside another one.
            Ok(_) => runtime.shutdown_background(),
            Err(_) => runtime.shutdown_timeout(CLOSE_TIMEOUT),
        }
    }
}

/// Aborts a request when its answer is dropped.
struct Task<T>(JoinHandle<T>);

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The client of a store, and what its error messages need.
struct Backend {
    objects: Box<dyn ObjectStore>,
    location: BackupLocation,
    url: String,
    /// The URL and the endpoint.
    description: String,
    secrets: Vec<String>,
    conditional_put: bool,
}

impl Backend {
    fn path(&self, name: &str) -> Result<Path, StoreError> {
        let whole = match &self.location {
            BackupLocation::Bucket { prefix, .. } if !prefix.is_empty() => {
                format!("{prefix}/{name}")
            }
            _ => name.to_owned(),
        };
        Path::parse(whole).map_err(|_| self.failed("use", name, "it is not a valid object name"))
    }

    fn failed(&self, verb: &str, name: &str, cause: &str) -> StoreError {
        let object = match name {
            "" => String::new(),
            name => format!("{} in ", escape::field(name)),
        };
        let store = &self.description;
        StoreError::Failed(format!("cannot {verb} {object}the backup store {store}: {cause}"))
    }

    fn explain(&self, verb: &str, name: &str, error: &Error) -> StoreError {
        let cause = match self.location {
            BackupLocation::Folder(_) => explain::of_folder(error),
            _ => explain::of_bucket(error, verb == "create", &self.secrets),
        };
        self.failed(verb, name, &cause)
    }

    /// Fails if the store is a folder that has disappeared, which must not look like an empty one.
    /// Creates the subfolder `private` with mode 0700, since the top folder may be an open mount
    /// point.
    async fn check_folder(&self, private: Option<&str>) -> Result<(), StoreError> {
        let BackupLocation::Folder(top) = &self.location else { return Ok(()) };
        let (path, subfolder): (PathBuf, _) = (top.clone(), private.map(|name| top.join(name)));
        let checked = tokio::task::spawn_blocking(move || {
            path.metadata()?;
            subfolder.as_deref().map_or(Ok(()), folder::create_private)
        });
        match checked.await.unwrap_or_else(|error| Err(error.into())) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                Err(StoreError::Failed(folder::missing(top)))
            }
            Err(error) => Err(self.failed("use", "", &explain::of_folder(&error))),
        }
    }

    async fn write(
        self: Arc<Self>,
        name: String,
        bytes: Vec<u8>,
        is_new: bool,
    ) -> Result<(), StoreError> {
        let path = self.path(&name)?;
        self.check_folder(name.split_once('/').map(|(first, _)| first)).await?;
        let (verb, mode) = match is_new && self.conditional_put {
            true => ("create", PutMode::Create),
            false => ("write", PutMode::Overwrite),
        };
        if is_new && !self.conditional_put {
            // This leaves only the time between two requests for a race.
            match self.objects.head(&path).await {
                Ok(_) => return Err(StoreError::AlreadyExists(name)),
                Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(self.explain(verb, &name, &error)),
            }
        }
        match self.objects.put_opts(&path, bytes.into(), mode.into()).await {
            Ok(_) => Ok(()),
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) if is_new => {
                Err(StoreError::AlreadyExists(name))
            }
            Err(error) => Err(self.explain(verb, &name, &error)),
        }
    }

    async fn read(self: Arc<Self>, name: String) -> Result<Vec<u8>, StoreError> {
        let bytes = match self.objects.get(&self.path(&name)?).await {
            Ok(found) if found.meta.size > MAX_OBJECT_BYTES => {
                let cause = "it is larger than any object of a backup. Check what has replaced it";
                return Err(self.failed("read", &name, cause));
            }
            Ok(found) => found.bytes().await,
            Err(error) => Err(error),
        };
        match bytes {
            Ok(bytes) => Ok(bytes.into()),
            Err(error) if is_missing_object(&error) => {
                self.check_folder(None).await?;
                Err(StoreError::NotFound(name))
            }
            Err(error) => Err(self.explain("read", &name, &error)),
        }
    }

    async fn list(self: Arc<Self>, folder: String) -> Result<Listing, StoreError> {
        let listed = self.objects.list_with_delimiter(Some(&self.path(&folder)?)).await;
        self.check_folder(None).await?;
        let listed = listed.map_err(|error| self.explain("list", &folder, &error))?;
        let name = |path: &Path| path.filename().map(str::to_owned);
        Ok(Listing {
            objects: listed.objects.iter().filter_map(|object| name(&object.location)).collect(),
            folders: listed.common_prefixes.iter().filter_map(name).collect(),
        })
    }

    async fn delete(self: Arc<Self>, names: Vec<String>) -> Result<(), StoreError> {
        let at_once = match self.location {
            // One batch request holds this many.
            BackupLocation::Bucket { cloud: Cloud::Azure, .. } => 256,
            _ => PARALLEL_DELETES,
        };
        for names in names.chunks(at_once) {
            let mut paths = Vec::new();
            for name in names {
                paths.push(Ok(self.path(name)?));
            }
            let mut results = self.objects.delete_stream(stream::iter(paths).boxed());
            while let Some(result) = results.next().await {
                if let Some(error) = result.err().filter(|error| !is_missing_object(error)) {
                    return Err(self.explain("delete objects in", "", &error));
                }
            }
        }
        Ok(())
    }
}

fn is_missing_object(error: &Error) -> bool {
    matches!(error, Error::NotFound { .. })
        && !Answer::of(error).is_some_and(|answer| answer.is_missing_bucket())
}
