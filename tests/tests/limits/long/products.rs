//! The inputs of `limits::products`, repeated on all connections at once.

// The test blocks its thread for minutes, while its client must answer the pings of the node.
#[tokio::test(flavor = "multi_thread")]
async fn repeated_products_delay_no_other_tenant() {
    crate::limits::products::send_beside_writes(8).await;
}
