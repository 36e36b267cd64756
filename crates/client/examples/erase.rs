//! Previews two changes that lose data, and makes one: `cargo run -p watershed-client --example erase`.

use watershed_client::{Client, Deletion, DeletionPreview};

const POLICY: &str = r#"rules: [{ name: debug logs, where: "level:debug", drop: true }]"#;

#[tokio::main]
#[expect(clippy::print_stdout, reason = "an example shows what it gets")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect("http://127.0.0.1:4317")
        .await?
        .with_tenant("shop")?;

    let changes = client.policies().for_tenant().changes(POLICY).await?;
    println!("the tenant's rule adds loss: {}", changes.adds_loss);

    let leaked = Deletion::Text {
        text: "a leaked password",
        from_us: None,
        to_us: None,
    };
    let preview: DeletionPreview = client.preview_deletion(leaked).await?;
    println!("to delete: {:?}", preview.loss);
    for step in client.delete_confirmed(leaked).await? {
        println!("{step:?}");
    }
    for deletion in client.deletions().await? {
        client.cancel_deletion(&deletion.id).await?;
    }
    println!("erased the text");
    Ok(())
}
