//! Reads environment variables, such as the password of the super user.

/// The value of an environment variable of the image. Empty means unset, and so does `tcp://…`: what
/// Kubernetes sets for a Service whose name happens to make the same variable.
pub fn variable(name: &str) -> Option<String> {
    let found = process_variables().find(|(found, _)| found == name);
    found.map(|(_, value)| value).filter(|value| is_meant(value))
}

/// Returns the variables of this process. An env file that was saved on Windows leaves a byte-order
/// mark before its first name and a carriage return after each value; both are removed.
pub fn process_variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().map(|(name, value)| {
        let name = name.to_string_lossy().trim_start_matches('\u{feff}').to_owned();
        (name, value.to_string_lossy().trim_end_matches('\r').to_owned())
    })
}

/// The password of the super user, if the pod has one.
pub fn super_password() -> Option<String> {
    variable("ZK_SUPER_PASSWORD")
}

/// The credentials of the pod's super user, in the form of `--auth`.
pub fn super_auth() -> Option<String> {
    super_password().map(|password| format!("digest:super:{password}"))
}

/// Whether a value was set on purpose; see [`variable`].
pub fn is_meant(value: &str) -> bool {
    !value.is_empty() && !value.starts_with("tcp://")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_that_kubernetes_made_for_a_service_is_not_meant() {
        assert!(!is_meant("tcp://10.0.0.7:2181") && !is_meant(""));
        assert!(is_meant("2181"));
    }
}
