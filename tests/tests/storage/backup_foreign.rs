//! Backups of tables that PyIceberg has changed.

use serde_json::Value;

use crate::storage::common::*;

fn pyiceberg(data_dir: &str, step: &str) -> Value {
    let lake = format!("{data_dir}/lake");
    watershed_tests::pyiceberg::run("change_lake.py", [lake.as_ref(), step.as_ref()])
}

/// Returns the folder that is restored from a backup after these changes.
async fn restored_after(root: &Root, steps: &[&str]) -> String {
    let [data, backups, restored] = ["data", "backups", "restored"].map(|name| root.path(name));
    archive(&data, &[], 0..10).await;
    let server = start(&data, &[]);
    for step in steps {
        pyiceberg(&data, step);
    }
    backup(&server, &[&backups], &[]);
    watershed(0, &["restore", &backups, "--data-dir", &restored], &[]);
    archive(&restored, &[], 10..20).await;
    assert_stored(&start(&restored, &[]), 0..20).await;
    restored
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_keeps_renamed_columns() {
    let root = Root::new();
    let restored = restored_after(&root, &["rename_columns"]).await;
    assert!(pyiceberg(&restored, "renamed_values")["person"].is_array());
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_keeps_files_without_field_ids() {
    restored_after(&Root::new(), &["add_file_without_ids"]).await;
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn restore_keeps_other_partitions_and_added_columns() {
        let root = Root::new();
        let restored = restored_after(&root, &["partition_by_tenant", "add_columns"]).await;
        assert_eq!(pyiceberg(&restored, "rows_with_own_values"), 10);
    }
}
