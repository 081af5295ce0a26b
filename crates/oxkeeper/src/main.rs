//! The `oxkeeper` executable. The commands are in the library of the same package.

fn main() -> std::process::ExitCode {
    oxkeeper::main()
}
