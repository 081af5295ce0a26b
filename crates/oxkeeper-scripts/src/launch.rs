//! Prepares the arguments of `oxkeeper server` as the `java` launcher would.

use std::path::Path;
use std::process::ExitCode;

use oxkeeper_config::{Form, Invocation};

use crate::control;
use crate::fatal::fatal;
use crate::flags::direct;
use crate::script_env::{Finding, ScriptEnv};
use crate::server_process::FROM_SCRIPT;
use crate::start::variables::Variables;
use crate::start::{CONFIG, data, files};

/// Returns the server's arguments with the JVM's own sources of flags added, and prints warnings.
/// With `ignore_variables`, the variables of start scripts are not examined.
///
/// # Errors
///
/// Prints the reason and returns the exit code if the server would start with less protection than
/// its environment asks for, or alone on the data of an ensemble.
pub fn server_arguments(
    arguments: &[String],
    ignore_variables: bool,
) -> Result<Vec<String>, ExitCode> {
    checked_arguments(arguments, ignore_variables).map_err(|text| fatal(&text, CONFIG))
}

fn checked_arguments(arguments: &[String], ignore_variables: bool) -> Result<Vec<String>, String> {
    let env = ScriptEnv::of_process();
    let mut flags = direct::options(arguments, &env)?;
    // The server itself reports a wrong command line or an unreadable file.
    let Ok(invocation) = Invocation::parse(&flags.arguments) else { return Ok(flags.arguments) };
    let file = match &invocation.form {
        Form::File(file) => Some(file.as_path()),
        Form::Standalone(_) => None,
    };
    // A pipe can be read only once.
    let entries = file.filter(|file| file.is_file()).map(control::read).unwrap_or_default();
    if env.get(FROM_SCRIPT).is_none() && !ignore_variables {
        let absolute = file.and_then(|file| std::path::absolute(file).ok());
        let file: Option<&Path> = absolute.as_deref();
        flags.findings.extend(direct::not_applied(&env, file, &entries, &flags.applied));
    }
    if file.is_some_and(files::is_generated) {
        let warning = data::check_alone(&entries, &Variables::of_process())?;
        flags.findings.extend(warning.map(Finding::warning));
    }
    flags.report()?;
    Ok(flags.arguments)
}
