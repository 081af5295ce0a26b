//! The `oxkeeper` executable. The commands are in the library of the same package, so that a build
//! can optimize them for size and still optimize the whole program for speed when it links.

fn main() -> std::process::ExitCode {
    oxkeeper::main()
}
