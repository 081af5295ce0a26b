//! A real store, whose requests run on a small runtime of its own.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use oxkeeper_backup::store::{Listing, Pending};
use oxkeeper_backup::{Store, StoreError};
use oxkeeper_common::escape;
use oxkeeper_config::{BackupLocation, BackupStoreConfig};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tracing::instrument::WithSubscriber;

use crate::OpenError;
#[cfg(feature = "cloud-stores")]
use crate::bucket::Bucket;
use crate::credentials::Variables;
use crate::encryption::Keys;
use crate::folder::Folder;
use crate::folder::threads::FILE_THREADS;
use crate::request::{RequestError, WriteMode, object_path};

/// How long closing a store waits for file operations, which may hang on a network file system.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a command repeats a read while the store is unavailable.
const RETRY_TIME: Duration = Duration::from_secs(60);
/// The first pause before a command repeats a read. It doubles up to [`MAX_RETRY_PAUSE`].
const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The longest pause before a command repeats a read.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(8);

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
        #[cfg_attr(not(feature = "cloud-stores"), expect(unused_variables))]
        environment: &Variables,
    ) -> Result<Remote, OpenError> {
        let location = config.check().map_err(OpenError::Invalid)?;
        crate::check_features(config)?;
        let keys = Keys::load(config)?;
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
        let handle = runtime.handle().clone();
        // From here on, an error drops the runtime without waiting for a blocked file operation.
        let executor = Executor(Some(runtime));
        let (objects, prefix, description) = match location {
            BackupLocation::Folder(top) => {
                let opening = handle.spawn(Folder::open(top, create));
                let opened = pollster::block_on(tokio::task::coop::unconstrained(opening));
                let folder =
                    opened.map_err(|error| OpenError::Unavailable(error.to_string()))??;
                (Objects::Folder(folder), String::new(), config.url.clone())
            }
            #[cfg(feature = "cloud-stores")]
            BackupLocation::Bucket { cloud, bucket, prefix } => {
                let variables = Variables::load(cloud, config, environment)?;
                let clients =
                    crate::cloud::open((cloud, &bucket), config, &variables, environment)?;
                let description = match crate::cloud::endpoint(config, &variables) {
                    Some(endpoint) => format!("{} at {endpoint}", config.url),
                    None => config.url.clone(),
                };
                let bucket = Bucket::new(cloud, clients, variables.secrets());
                (Objects::Bucket(Box::new(bucket)), prefix, description)
            }
            #[cfg(not(feature = "cloud-stores"))]
            BackupLocation::Bucket { .. } => unreachable!("check_features refuses buckets"),
        };
        let (url, conditional_put) = (config.url.clone(), config.conditional_put);
        let (found_no_bucket, has_answered, retries_reads) = Default::default();
        let backend = Backend {
            objects,
            prefix,
            url,
            description,
            conditional_put,
            found_no_bucket,
            has_answered,
            retries_reads,
        };
        Ok(Remote {
            backend: Arc::new(backend),
            keys: Arc::new(keys),
            executor: Arc::new(executor),
            permits: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
        })
    }

    /// The URL or path of the backup. It contains no secret.
    pub fn url(&self) -> &str {
        &self.backend.url
    }

    /// Whether a listing has failed with the store's own code for a missing bucket.
    pub fn has_found_no_bucket(&self) -> bool {
        self.backend.found_no_bucket.load(Ordering::Relaxed)
    }

    /// Makes this store and its clones repeat reads and listings for about a minute while the store
    /// is unavailable. Commands need this, because they do not repeat their work by themselves.
    pub fn retry_reads(&self) {
        self.backend.retries_reads.store(true, Ordering::Relaxed);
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

    /// A conditional put that leaves the check to the store alone, to test the store.
    pub(crate) fn create_unchecked(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.start(|backend| backend.write(name.to_owned(), bytes, Write::CreateUnchecked))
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
            // The answer keeps the runtime alive, because it may outlive the store.
            let _executor = store.executor;
            let answer = (&mut task.0).await;
            drop(task);
            answer.unwrap_or_else(|_| {
                Err(StoreError::Unavailable(format!(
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
        self.start(|backend| backend.write(name.to_owned(), bytes, Write::Replace))
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.start(|backend| backend.write(name.to_owned(), bytes, Write::Create))
    }

    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        self.start(|backend| backend.read(name.to_owned()))
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        self.start(|backend| backend.list(folder.to_owned(), None))
    }

    fn list_after(&self, folder: &str, after: &str) -> Pending<Vec<String>> {
        let listing = self.start(|backend| backend.list(folder.to_owned(), Some(after.to_owned())));
        Box::pin(async move { Ok(listing.await?.objects) })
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum Write {
    Replace,
    /// Asks a bucket whether the object exists, and then sends a conditional put.
    Create,
    CreateUnchecked,
}

enum Objects {
    Folder(Folder),
    #[cfg(feature = "cloud-stores")]
    Bucket(Box<Bucket>),
}

/// The client of a store, and what its error messages need.
struct Backend {
    objects: Objects,
    /// The path of the backup within its bucket. It is empty for a folder.
    prefix: String,
    url: String,
    /// The URL and the endpoint.
    description: String,
    conditional_put: bool,
    found_no_bucket: AtomicBool,
    /// Whether a read or a listing has succeeded.
    has_answered: AtomicBool,
    /// See [`Remote::retry_reads`].
    retries_reads: AtomicBool,
}

impl Backend {
    fn path(&self, name: &str) -> Result<String, StoreError> {
        let whole = match self.prefix.as_str() {
            "" => name.to_owned(),
            prefix => format!("{prefix}/{name}"),
        };
        object_path(&whole).ok_or_else(|| {
            StoreError::Failed(self.message("use", name, "it is not a valid object name"))
        })
    }

    fn message(&self, verb: &str, name: &str, cause: &str) -> String {
        let object = match name {
            "" => String::new(),
            name => format!("{} in ", escape::field(name)),
        };
        let store = &self.description;
        format!("cannot {verb} {object}the backup store {store}: {cause}")
    }

    fn explain(&self, verb: &str, name: &str, error: RequestError) -> StoreError {
        match error {
            RequestError::NotFound => StoreError::NotFound(name.to_owned()),
            RequestError::AlreadyExists => StoreError::AlreadyExists(name.to_owned()),
            RequestError::FolderGone(message) => StoreError::Unavailable(message),
            RequestError::NoBucket(cause) => {
                self.found_no_bucket.store(true, Ordering::Relaxed);
                StoreError::Unavailable(self.message(verb, name, &cause))
            }
            RequestError::Busy(cause)
            | RequestError::Unreachable(cause)
            | RequestError::NotLoggedIn(cause) => {
                StoreError::Unavailable(self.message(verb, name, &cause))
            }
            RequestError::Failed(cause) => StoreError::Failed(self.message(verb, name, &cause)),
        }
    }

    /// Sends a request that changes nothing, and repeats it as [`Remote::retry_reads`] describes.
    async fn with_retries<T, F>(&self, send: impl Fn() -> F) -> Result<T, RequestError>
    where
        F: Future<Output = Result<T, RequestError>>,
    {
        let (started, mut pause) = (Instant::now(), FIRST_RETRY_PAUSE);
        loop {
            let result = send().await;
            let has_answered = self.has_answered.fetch_or(result.is_ok(), Ordering::Relaxed);
            let may_pass = match result {
                Err(RequestError::Busy(_)) => true,
                Err(RequestError::Unreachable(_)) => has_answered,
                _ => false,
            };
            let is_due =
                self.retries_reads.load(Ordering::Relaxed) && started.elapsed() < RETRY_TIME;
            if !(may_pass && is_due) {
                return result;
            }
            tokio::time::sleep(pause).await;
            pause = MAX_RETRY_PAUSE.min(pause * 2);
        }
    }

    async fn write(
        self: Arc<Self>,
        name: String,
        bytes: Vec<u8>,
        write: Write,
    ) -> Result<(), StoreError> {
        let path = self.path(&name)?;
        let is_conditional = write != Write::Replace && self.conditional_put;
        let mode = WriteMode { checks_first: write == Write::Create, is_conditional };
        let written = match &self.objects {
            Objects::Folder(folder) => folder.write(path, bytes, mode).await,
            #[cfg(feature = "cloud-stores")]
            Objects::Bucket(bucket) => bucket.write(&path, bytes.into(), mode).await,
        };
        let verb = if is_conditional { "create" } else { "write" };
        written.map_err(|error| self.explain(verb, &name, error))
    }

    async fn read(self: Arc<Self>, name: String) -> Result<Vec<u8>, StoreError> {
        let path = self.path(&name)?;
        let send = || async {
            match &self.objects {
                Objects::Folder(folder) => folder.read(path.clone()).await,
                #[cfg(feature = "cloud-stores")]
                Objects::Bucket(bucket) => bucket.read(&path).await,
            }
        };
        self.with_retries(send).await.map_err(|error| self.explain("read", &name, error))
    }

    async fn list(
        self: Arc<Self>,
        name: String,
        after: Option<String>,
    ) -> Result<Listing, StoreError> {
        let path = self.path(&name)?;
        let send = || async {
            match &self.objects {
                Objects::Folder(folder) => folder.list(path.clone()).await,
                #[cfg(feature = "cloud-stores")]
                Objects::Bucket(bucket) => bucket.list(&path, after.as_deref()).await,
            }
        };
        let listed = self.with_retries(send).await;
        let mut listing = listed.map_err(|error| self.explain("list", &name, error))?;
        if let Some(after) = after {
            listing.objects.retain(|name| after < *name);
        }
        Ok(listing)
    }

    async fn delete(self: Arc<Self>, names: Vec<String>) -> Result<(), StoreError> {
        let paths = names.iter().map(|name| self.path(name)).collect::<Result<Vec<_>, _>>()?;
        let failed = |error| self.explain("delete objects in", "", error);
        match &self.objects {
            Objects::Folder(folder) => {
                let deletions = stream::iter(paths).map(|path| folder.delete(path));
                let mut results = deletions.buffered(FILE_THREADS);
                while let Some(result) = results.next().await {
                    result.map_err(failed)?;
                }
                Ok(())
            }
            #[cfg(feature = "cloud-stores")]
            Objects::Bucket(bucket) => bucket.delete(&paths).await.map_err(failed),
        }
    }
}
