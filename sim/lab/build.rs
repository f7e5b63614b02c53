//! Tells the benchmark whether cargo's profile derives from `release`. Only a build script can see that.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=BASE_PROFILE={}", std::env::var("PROFILE").unwrap_or_default());
}
