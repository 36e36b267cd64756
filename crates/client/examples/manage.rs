//! Manages a tenant: `cargo run -p watershed-client --example manage`.

use watershed_client::{
    Client, DeleteSourceMapsRequest, Deletion, SourceMapFile, UploadSourceMapsRequest, UsageRequest,
};

const POLICY: &str = r#"rules: [{ name: debug logs, where: "level:debug", drop: true }]"#;
const MAP: &str = r#"{"version":3,"sources":["src/app.js"],"names":[],"mappings":"AAAA"}"#;

#[tokio::main]
#[expect(clippy::print_stdout, reason = "an example shows what it gets")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect("http://127.0.0.1:4317")
        .await?
        .with_tenant("shop")?;

    let policies = client.policies();
    println!("adds loss: {}", policies.preview(POLICY).await?.adds_loss);
    policies.apply(POLICY).await?;
    println!("policy: {}", policies.get().await?.policy);
    policies.delete().await?;

    let maps = client.source_maps();
    let file = SourceMapFile {
        script: "app.js".to_owned(),
        map: MAP.into(),
    };
    maps.upload(UploadSourceMapsRequest {
        release: "1.4.0".to_owned(),
        files: vec![file],
        ..Default::default()
    })
    .await?;
    for map in maps.list().await? {
        println!("map: {} of {}", map.script, map.release);
    }
    let release = DeleteSourceMapsRequest {
        release: Some("1.4.0".to_owned()),
        ..Default::default()
    };
    println!("deleted maps: {}", maps.delete(release).await?);

    println!("{:?}", client.usage(UsageRequest::default()).await?.rows);
    let persons = ["u1".to_owned()];
    let rows = Deletion::PersonsWithTraces(&persons);
    println!("{:?}", client.count_deleted_by(rows).await?);
    println!("running deletions: {}", client.deletions().await?.len());
    Ok(())
}
