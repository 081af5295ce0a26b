//! Reads the tasks of a cluster, and writes their statuses.

use oxkeeper_operator_core::api::{Phase, TaskReport, TaskStatus};
use oxkeeper_operator_core::model::{Identity, Task};
use oxkeeper_operator_core::render::TASK_UID_ANNOTATION;
use oxkeeper_operator_core::{read, readiness};
use serde::Deserialize;
use serde_json::{Value, json};

use super::worker::Worker;
use crate::context::{EventType, now};
use crate::error::Result;
use crate::objects::{TASK, name_of};

/// The number of tasks that one pass annotates, so that many old ones do not outdate it.
const ANNOTATIONS_PER_PASS: usize = 5;

/// Whether a task has not ended. A phase from a later release counts as an end.
pub fn is_open(task: &Value) -> bool {
    let phase = &task["status"]["phase"];
    phase.is_null() || Phase::deserialize(phase).is_ok_and(|phase| !phase.is_final())
}

fn stored_status(task: &Value) -> TaskStatus {
    TaskStatus::deserialize(&task["status"]).unwrap_or_default()
}

impl Worker {
    /// Returns the tasks that have not ended. It also annotates each task with its UID, because a
    /// restore of the namespace keeps annotations, but drops the status that says that it has ended.
    pub async fn open_tasks(&self) -> Result<Vec<Value>> {
        let lacks_uid =
            |task: &Value| task["metadata"]["annotations"][TASK_UID_ANNOTATION].is_null();
        let is_wanted = |task: &Value| {
            let is_deleted = task["metadata"]["deletionTimestamp"].is_string();
            task["spec"]["cluster"] == self.key.name
                && (is_open(task) || lacks_uid(task))
                && !is_deleted
        };
        let mut tasks = self.objects.list_where(TASK, "", is_wanted).await?;
        for task in tasks.iter_mut().filter(|task| lacks_uid(task)).take(ANNOTATIONS_PER_PASS) {
            let Identity { uid, version, .. } = read::identity(task);
            let metadata =
                json!({"resourceVersion": version, "annotations": {TASK_UID_ANNOTATION: uid}});
            match self.objects.patch(TASK, name_of(task), &json!({"metadata": metadata})).await {
                Ok(annotated) => *task = annotated,
                Err(error) => tracing::debug!("The task will be annotated later. {error}"),
            }
        }
        tasks.retain(is_open);
        Ok(tasks)
    }

    /// Returns the valid tasks with the oldest first, and rejects the others.
    pub async fn parse_tasks(&self, objects: &[Value]) -> Result<Vec<Task>> {
        let mut tasks = Vec::new();
        for object in objects {
            match read::task(object) {
                Ok(task) => tasks.push(task),
                Err(message) => {
                    let status =
                        TaskStatus { phase: Phase::Rejected, message, ..stored_status(object) };
                    self.store_task(object, &status).await?;
                }
            }
        }
        tasks.sort_by_key(|task| task.created);
        Ok(tasks)
    }

    /// Tells all open tasks why they cannot run.
    pub async fn hold_tasks(&self, message: &str) -> Result<()> {
        for task in self.open_tasks().await? {
            let status = TaskStatus { message: message.to_owned(), ..stored_status(&task) };
            self.store_task(&task, &status).await?;
        }
        Ok(())
    }

    /// Stores the result of a task's command, even if the task's metadata has changed meanwhile.
    pub async fn end_task(&self, task: &Identity, phase: Phase, message: String) -> Result<()> {
        let Some(object) = self.reread_task(task).await? else { return Ok(()) };
        self.store_task(&object, &TaskStatus { phase, message, ..stored_status(&object) }).await
    }

    /// Returns `None` if the task has ended, or was deleted.
    pub async fn reread_task(&self, task: &Identity) -> Result<Option<Value>> {
        let object = self.objects.get(TASK, &task.name).await?;
        Ok(object.filter(|object| object["metadata"]["uid"] == task.uid && is_open(object)))
    }

    /// Writes a status unless the task has changed, and announces a new phase.
    pub async fn store_task(&self, task: &Value, status: &TaskStatus) -> Result<()> {
        let previous = TaskReport::deserialize(&task["status"]).unwrap_or_default();
        let generation = task["metadata"]["generation"].as_i64().unwrap_or_default();
        let report = readiness::task(status, generation, &previous.conditions, now());
        if report == previous {
            return Ok(());
        }
        match self.objects.set_status(task, &report).await {
            Err(error) if error.is_stale() => return Ok(()),
            result => result?,
        };
        if status.phase != previous.status.phase {
            let has_failed = matches!(status.phase, Phase::Rejected | Phase::Failed);
            let severity = if has_failed { EventType::Warning } else { EventType::Normal };
            let reason = format!("Task{:?}", status.phase);
            self.context.event(task, severity, &reason, &status.message).await;
        }
        Ok(())
    }
}
