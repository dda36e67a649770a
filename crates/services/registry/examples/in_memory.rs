//! A schema registry without Kafka: `cargo run -p ottla-registry --example in_memory 127.0.0.1:8081`.

use ottla_registry::server::{Listener, ServerConfig, Storage};

fn main() -> std::io::Result<()> {
    let address = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:8081".to_owned());
    let server = Listener::bind(&address)?.serve(ServerConfig::new(address, Storage::Memory))?;
    println!("http://{}", server.address());
    server.join();
    Ok(())
}
