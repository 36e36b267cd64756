//! The manifests of `deploy/k8s` on a real Kubernetes; see `../README.md`.

#![cfg(test)]

mod cluster;
mod long;
mod manifests;
mod readme;
mod spans;
