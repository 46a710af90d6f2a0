//! Tests of channel and server over loopback, with the metadata service.

use std::time::Duration;

use futures_util::future::join_all;

use super::generated::metadata::{GetRequest, metadata_client};
use super::{Channel, ChannelConfig, ChannelError, PROTOCOL, Routes, ServerConfig, serve};
use crate::runtime::sim::{World, WorldSettings};
use crate::runtime::{Shutdown, real};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_without_listener_backs_off() {
    let runtime = real::runtime();
    let listener = runtime.network.listen("127.0.0.1:0").await.unwrap();
    let address = listener.local_address();
    drop(listener);
    let channel = Channel::new(runtime, &address, ChannelConfig::default());
    assert!(matches!(channel.ready().await, Err(ChannelError::Connect { .. })));
    assert!(matches!(channel.ready().await, Err(ChannelError::BackingOff { .. })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_peer_runs_into_the_deadline() {
    let runtime = real::runtime();
    let listener = runtime.network.listen("127.0.0.1:0").await.unwrap();
    let request = || GetRequest { key: "/a".to_owned() };
    let config = ChannelConfig {
        keep_alive_interval: Duration::from_millis(100),
        keep_alive_timeout: Duration::from_millis(100),
        ..ChannelConfig::default()
    };
    let channel = Channel::new(runtime.clone(), &listener.local_address(), config);
    let accepting = listener.clone();
    let accepted = runtime.tasks.spawn("silent peer", async move { accepting.accept().await });
    channel.ready().await.unwrap();
    let silent = accepted.await.unwrap().unwrap();
    // The call has no deadline, so it ends only because pings are not answered.
    let mut client = metadata_client::MetadataClient::new(channel);
    client.get(request()).await.unwrap_err();
    // The ping interval is far longer than the deadline, even on a busy machine.
    let address = listener.local_address();
    let channel = Channel::new(runtime.clone(), &address, ChannelConfig::default());
    let mut client = metadata_client::MetadataClient::new(channel.clone());
    let call = client.get(request());
    let status = channel.bounded(Duration::from_millis(50), call).await.unwrap_err();
    assert_eq!(status.code(), tonic::Code::DeadlineExceeded);
    drop(silent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_service_is_refused_and_a_stop_ends_serving() {
    let runtime = real::runtime();
    let listener = runtime.network.listen("127.0.0.1:0").await.unwrap();
    let channel =
        Channel::new(runtime.clone(), &listener.local_address(), ChannelConfig::default());
    let stop = Shutdown::new();
    let server = runtime.tasks.spawn(
        "server",
        serve(runtime.clone(), listener, Routes::new(), ServerConfig::default(), stop.signal()),
    );
    let mut client = metadata_client::MetadataClient::new(channel);
    let status = client.get(GetRequest { key: "/a".to_owned() }).await.unwrap_err();
    assert_eq!(status.code(), tonic::Code::Unimplemented);
    stop.trigger();
    server.await.unwrap();
    assert!(client.get(GetRequest { key: "/a".to_owned() }).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_protocol_is_refused_by_both_numbers() {
    let runtime = real::runtime();
    let listener = runtime.network.listen("127.0.0.1:0").await.unwrap();
    let address = listener.local_address();
    let stop = Shutdown::new();
    let server = runtime.tasks.spawn(
        "server",
        serve(runtime.clone(), listener, Routes::new(), ServerConfig::default(), stop.signal()),
    );
    for (protocol, code) in
        [(PROTOCOL, tonic::Code::Unimplemented), (PROTOCOL + 1, tonic::Code::FailedPrecondition)]
    {
        let config = ChannelConfig { protocol, ..ChannelConfig::default() };
        let channel = Channel::new(runtime.clone(), &address, config);
        let mut client = metadata_client::MetadataClient::new(channel);
        let status = client.get(GetRequest { key: "/a".to_owned() }).await.unwrap_err();
        assert_eq!(status.code(), code, "{status}");
        if protocol > PROTOCOL {
            let both = format!("version {protocol}, this node understands up to {PROTOCOL}");
            assert!(status.message().contains(&both), "{status}");
        }
    }
    stop.trigger();
    server.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_connections_do_not_block_new_ones() {
    let runtime = real::runtime();
    let listener = runtime.network.listen("127.0.0.1:0").await.unwrap();
    let address = listener.local_address();
    let (stop, config) =
        (Shutdown::new(), ServerConfig { connections_max: 8, ..Default::default() });
    let server = runtime
        .tasks
        .spawn("server", serve(runtime.clone(), listener, Routes::new(), config, stop.signal()));
    let mut idle = Vec::new();
    for _ in 0..16 {
        idle.push(runtime.network.connect(&address).await.unwrap());
    }
    let channel = Channel::new(runtime.clone(), &address, ChannelConfig::default());
    let mut client = metadata_client::MetadataClient::new(channel);
    let call = client.get(GetRequest { key: "/a".to_owned() });
    let answer = runtime.clock.timeout(Duration::from_secs(1), call).await;
    let status = answer.expect("served within 1 s").unwrap_err();
    assert_eq!(status.code(), tonic::Code::Unimplemented);
    stop.trigger();
    server.await.unwrap();
}

#[test]
fn calls_that_time_out_during_a_stall_do_not_end_the_connection() {
    World::run(1, WorldSettings::default(), |world| async move {
        let server = world.create_node("server", "server");
        server.start(|runtime| async move {
            let (listener, stop) = (runtime.network.listen("server:1").await, Shutdown::new());
            let config = ServerConfig::default();
            serve(runtime, listener.unwrap(), Routes::new(), config, stop.signal()).await;
        });
        world.sleep(Duration::from_millis(10)).await;
        let runtime = world.create_node("client", "client").runtime();
        let channel = &Channel::new(runtime, "server:1", ChannelConfig::default());
        let get = |millis| async move {
            let mut client = metadata_client::MetadataClient::new(channel.clone());
            let call = client.get(GetRequest::default());
            channel.bounded(Duration::from_millis(millis), call).await.unwrap_err().code()
        };
        assert_eq!(get(1000).await, tonic::Code::Unimplemented);
        server.pause();
        join_all((0..100).map(|_| get(100))).await;
        let (answer, ()) = tokio::join!(get(1000), async {
            world.sleep(Duration::from_millis(100)).await;
            server.resume();
        });
        assert_eq!(answer, tonic::Code::Unimplemented);
    });
}
