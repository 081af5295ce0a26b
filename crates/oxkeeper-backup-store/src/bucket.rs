//! Requests to a bucket: their time limits, their retries, and the meaning of each refusal.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use object_store::client::{HttpError, HttpErrorKind};
use object_store::list::PaginatedListOptions;
use object_store::path::Path;
use object_store::{Error, ObjectStoreExt, PutMode, PutPayload};
use oxkeeper_backup::store::Listing;
use oxkeeper_config::Cloud;

use crate::cloud::{Client, Clients};
use crate::explain::{self, Answer};
use crate::request::{
    BASE_TIMEOUT, MAX_OBJECT_BYTES, RequestError, TOO_LARGE, WriteMode, transfer_time,
};

/// Maximum number of objects that are deleted in parallel, each over its own connection.
const PARALLEL_DELETES: usize = 4;
/// Maximum number of objects in one batch request to Azure.
const AZURE_BATCH: usize = 256;
/// The pauses before a put is repeated for a busy object. GCS allows one update of a name each
/// second, which is longer than the client's own retries wait.
const BUSY_PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(2)];
/// A download's time limit allows for this many bytes of other downloads on the same link.
const READ_AHEAD_BYTES: u64 = 16 << 20;

/// A bucket of S3 or GCS, or a container of Azure.
pub(crate) struct Bucket {
    cloud: Cloud,
    clients: Clients,
    /// The client that sends checksums, built when a put is first refused.
    checksum_client: OnceLock<Option<Box<dyn Client>>>,
    /// Whether a put has succeeded only with a checksum.
    needs_checksum: AtomicBool,
    secrets: Vec<String>,
}

impl Bucket {
    pub fn new(cloud: Cloud, clients: Clients, secrets: Vec<String>) -> Bucket {
        let (checksum_client, needs_checksum) = Default::default();
        Bucket { cloud, clients, checksum_client, needs_checksum, secrets }
    }

    fn explain(&self, error: &Error, is_conditional: bool) -> RequestError {
        let cause = explain::of_bucket(error, is_conditional, &self.secrets);
        match Answer::of(error) {
            Some(answer) if answer.is_transient() => RequestError::Busy(cause),
            Some(answer) if answer.rejects_credentials() => RequestError::NotLoggedIn(cause),
            Some(_) => RequestError::Failed(cause),
            None if has_no_connection(error) => RequestError::Unreachable(cause),
            None => RequestError::Busy(cause),
        }
    }

    /// Fetches the credentials first, so that a refusal by a token service is not taken for an
    /// answer of the store.
    async fn log_in(&self) -> Result<(), RequestError> {
        if !self.clients.signs {
            return Ok(());
        }
        let fetched = within(BASE_TIMEOUT, self.clients.main.fetch_credentials()).await;
        fetched
            .map_err(|error| RequestError::NotLoggedIn(explain::of_identity(&error, &self.secrets)))
    }

    async fn exists(&self, path: &Path) -> Result<bool, Error> {
        match within(BASE_TIMEOUT, self.clients.main.head(path)).await {
            Err(Error::NotFound { .. }) => Ok(false),
            found => found.map(|_| true),
        }
    }

    pub async fn write(
        &self,
        path: &str,
        payload: PutPayload,
        WriteMode { checks_first, is_conditional }: WriteMode,
    ) -> Result<(), RequestError> {
        let path = &parse(path)?;
        self.log_in().await?;
        let mut pauses = BUSY_PAUSES.into_iter();
        loop {
            if checks_first {
                // Some stores silently ignore the condition. This leaves only the time between
                // two requests for a race there.
                match self.exists(path).await {
                    Ok(true) => return Err(RequestError::AlreadyExists),
                    Ok(false) => {}
                    // The answer to HEAD has no error code, so the put explains a refusal better.
                    Err(error) if is_conditional && Answer::of(&error).is_some() => {}
                    Err(error) => return Err(self.explain(&error, is_conditional)),
                }
            }
            let Err(error) = self.put(path, &payload, is_conditional).await else { return Ok(()) };
            let Some(answer) = Answer::of(&error) else {
                return Err(self.explain(&error, is_conditional));
            };
            if (checks_first || is_conditional) && self.has_lost_race(path, &answer).await {
                return Err(RequestError::AlreadyExists);
            }
            match pauses.next().filter(|_| answer.is_busy()) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return Err(self.explain(&error, is_conditional)),
            }
        }
    }

    /// Whether a new object was refused because another writer has created it.
    async fn has_lost_race(&self, path: &Path, answer: &Answer) -> bool {
        match (answer.status, answer.code()) {
            (304 | 412, _) | (409, "BlobAlreadyExists") => true,
            // These statuses have many causes. A write-once bucket uses them for this one too.
            (403 | 409, _) => self.exists(path).await.unwrap_or(false),
            _ => false,
        }
    }

    /// Sends a put, and repeats it with a checksum if the store may have missed one. Object Lock
    /// requires that header, but some S3-compatible stores refuse it.
    async fn put(
        &self,
        path: &Path,
        payload: &PutPayload,
        is_conditional: bool,
    ) -> Result<(), Error> {
        let limit = BASE_TIMEOUT + transfer_time(payload.content_length() as u64);
        let options = || if is_conditional { PutMode::Create } else { PutMode::Overwrite }.into();
        if self.needs_checksum.load(Ordering::Relaxed)
            && let Some(client) = self.checksum_client()
        {
            return within(limit, client.put_opts(path, payload.clone(), options()))
                .await
                .map(drop);
        }
        let sent =
            within(limit, self.clients.main.put_opts(path, payload.clone(), options())).await;
        let Err(refusal) = sent else { return Ok(()) };
        let client = if status(&refusal) == Some(400) { self.checksum_client() } else { None };
        let Some(client) = client else { return Err(refusal) };
        match within(limit, client.put_opts(path, payload.clone(), options())).await {
            Ok(_) => {
                self.needs_checksum.store(true, Ordering::Relaxed);
                Ok(())
            }
            // A complaint about the checksum would hide the real cause.
            Err(error) if matches!(status(&error), Some(400 | 501)) && !is_about_kms(&error) => {
                Err(refusal)
            }
            Err(error) => Err(error),
        }
    }

    fn checksum_client(&self) -> Option<&dyn Client> {
        self.checksum_client.get_or_init(|| self.clients.with_checksums()).as_deref()
    }

    pub async fn read(&self, path: &str) -> Result<Vec<u8>, RequestError> {
        let path = &parse(path)?;
        self.log_in().await?;
        let failed = |error: Error| match is_missing_object(&error) {
            true => RequestError::NotFound,
            false => self.explain(&error, false),
        };
        let found = within(BASE_TIMEOUT, self.clients.main.get(path)).await.map_err(failed)?;
        let size = found.meta.size;
        if size > MAX_OBJECT_BYTES {
            return Err(RequestError::Failed(TOO_LARGE.to_owned()));
        }
        let download = async {
            let (mut chunks, mut bytes) = (found.into_stream(), Vec::with_capacity(size as usize));
            while let Some(chunk) =
                within(BASE_TIMEOUT, async { chunks.next().await.transpose() }).await?
            {
                bytes.extend_from_slice(&chunk);
            }
            Ok(bytes)
        };
        within(transfer_time(size + READ_AHEAD_BYTES), download).await.map_err(failed)
    }

    /// Lists a folder, and asks the store to begin after the name `after`. The result has earlier
    /// names too if the store cannot do that.
    pub async fn list(&self, folder: &str, after: Option<&str>) -> Result<Listing, RequestError> {
        let folder = &parse(folder)?;
        self.log_in().await?;
        let prefix = (!folder.as_ref().is_empty()).then(|| format!("{folder}/"));
        let prefix = prefix.as_deref();
        let after = after.filter(|after| self.clients.lists_from_offset && !after.is_empty());
        let mut options = PaginatedListOptions {
            offset: after.map(|after| format!("{}{after}", prefix.unwrap_or_default())),
            delimiter: Some("/".into()),
            ..Default::default()
        };
        let mut listing = Listing::default();
        loop {
            let request = self.clients.main.list_paginated(prefix, options.clone());
            let page = match within(BASE_TIMEOUT, request).await {
                Ok(page) => page,
                // S3 Express, for example, refuses `start-after`.
                Err(error)
                    if options.offset.is_some() && matches!(status(&error), Some(400 | 501)) =>
                {
                    options.offset = None;
                    continue;
                }
                // A proxy or a wrong endpoint may also answer with 404, so only the code counts.
                Err(error) if Answer::of(&error).is_some_and(|it| it.is_missing_bucket()) => {
                    let cause = explain::of_bucket(&error, false, &self.secrets);
                    return Err(RequestError::NoBucket(cause));
                }
                Err(error) => return Err(self.explain(&error, false)),
            };
            let name = |path: &Path| path.filename().map(str::to_owned);
            listing.objects.extend(page.result.objects.iter().filter_map(|it| name(&it.location)));
            listing.folders.extend(page.result.common_prefixes.iter().filter_map(name));
            match page.page_token.filter(|token| !token.is_empty()) {
                None => break,
                token if token == options.page_token => {
                    let cause = "it sends the same page again. Check the health of the store";
                    return Err(RequestError::Failed(cause.to_owned()));
                }
                token => options.page_token = token,
            }
        }
        // A folder can appear on two pages.
        listing.folders.sort_unstable();
        listing.folders.dedup();
        Ok(listing)
    }

    pub async fn delete(&self, paths: &[String]) -> Result<(), RequestError> {
        let paths = paths.iter().map(|path| parse(path)).collect::<Result<Vec<_>, _>>()?;
        let at_once = if self.cloud == Cloud::Azure { AZURE_BATCH } else { PARALLEL_DELETES };
        for paths in paths.chunks(at_once) {
            self.log_in().await?;
            let paths: Vec<_> = paths.iter().cloned().map(Ok).collect();
            let mut results = self.clients.main.delete_stream(stream::iter(paths).boxed());
            loop {
                match within(BASE_TIMEOUT, async { results.next().await.transpose() }).await {
                    Ok(None) => break,
                    Err(error) if !is_missing_object(&error) => {
                        return Err(self.explain(&error, false));
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

/// Whether the name, the connection or the TLS handshake has failed.
fn has_no_connection(error: &(dyn std::error::Error + 'static)) -> bool {
    let chain = std::iter::successors(Some(error), |error| error.source());
    let mut failures = chain.filter_map(|error| error.downcast_ref::<HttpError>());
    failures.any(|failure| failure.kind() == HttpErrorKind::Connect)
}

/// Gives a request a time limit. The client's own limits cannot depend on the size of an object.
async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::time::timeout(limit, request).await.unwrap_or_else(|_| {
        let source = format!("operation timed out after {} s", limit.as_secs()).into();
        Err(Error::Generic { store: "backup", source })
    })
}

fn status(error: &Error) -> Option<u16> {
    Answer::of(error).map(|answer| answer.status)
}

fn is_about_kms(error: &Error) -> bool {
    Answer::of(error).is_some_and(|answer| answer.is_about_kms)
}

fn is_missing_object(error: &Error) -> bool {
    matches!(error, Error::NotFound { .. })
        && !Answer::of(error).is_some_and(|answer| answer.is_missing_bucket())
}

fn parse(path: &str) -> Result<Path, RequestError> {
    Path::parse(path).map_err(|error| RequestError::Failed(explain::root_cause(&error, &[])))
}
