//! The inputs of `limits::products`, repeated on all connections at once.

#[tokio::test]
async fn repeated_products_delay_no_other_tenant() {
    crate::limits::products::send_beside_writes(8).await;
}
