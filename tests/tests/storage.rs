//! Data folders that move, lakes and files that disappear, full disks, backup and restore.

use watershed_test_support::servers;

mod backup;
mod backup_damage;
mod backup_foreign;
mod clock;
mod common;
mod control_copy;
mod damage;
mod disk;
mod erasure;
mod every_file;
mod lake_damage;
mod long;
mod lost;
mod lost_keys;
mod moved;
mod released;
mod retention;
mod retries;
