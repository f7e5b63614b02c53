//! Sets `BASE_PROFILE`, from which the benchmark learns whether cargo's build profile derives from `release`. Cargo
//! gives that information only to a build script.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=BASE_PROFILE={}", std::env::var("PROFILE").unwrap_or_default());
}
