//! The lake with catalogs and object stores that are slow, rate-limited or have their own dialect,
//! and with tables of earlier releases.

use watershed_test_support::proxy;
use watershed_test_support::servers;

use crate::lake::world;

mod commits;
mod repair;
mod rest;
mod search;
