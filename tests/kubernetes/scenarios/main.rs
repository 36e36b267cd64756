//! The manifests of `deploy/k8s` on a real Kubernetes; see `../README.md`.

#![cfg(test)]

mod cluster;
mod faults;
mod growth;
mod manifests;
mod manual;
mod readme;
mod restart;
mod spans;
mod upgrade;
