//! Sends an operator's request to the replica, and keeps the shown configuration in step with it.

use std::sync::Arc;

use oxkeeper_api::control::{Answer, Control};
use oxkeeper_replica::Input;
use oxkeeper_replica::control::{Caller, Request};
use tokio::sync::oneshot;

use super::Inspector;
use crate::driver::task::Event;

impl Inspector {
    /// Queues `control`, which takes effect even if the returned receiver is dropped. `caller` is
    /// `None` for a reload.
    pub fn control(
        &self,
        control: Control,
        caller: Option<Caller>,
    ) -> oneshot::Receiver<Result<Answer, String>> {
        if let Control::EnforceQuota(is_on) = control {
            Arc::make_mut(&mut self.current_config.lock()).rules.enforce_quota = is_on;
        }
        let (sender, answer) = oneshot::channel();
        let reply = Box::new(move |answer| drop(sender.send(answer)));
        let request = Box::new(Request { control, caller, reply });
        self.mailbox.push(Event::input(Input::Control(request)));
        answer
    }
}
