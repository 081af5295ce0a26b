//! The requests that the client sends to detect ClickHouse Keeper's extensions, as a mock server
//! sees them. Source: `docs/spec/keeper-extensions.md` 1.

use oxkeeper_client::keeper::{ChildFilter, Feature, Features, Operation, Read};
use oxkeeper_client::{Error, ErrorCode, OpCode, State};
use oxkeeper_proto::Encode;
use tokio::time::timeout;

use super::LIMIT;
use super::mock::Mock;

const UNIMPLEMENTED: Error = Error::Refused(ErrorCode::Unimplemented);

#[tokio::test]
async fn the_flags_are_read_once_on_each_connection_that_uses_an_extension() {
    let (mut server, client) = Mock::start().await;
    server.expect_nothing(&client).await;

    let first = client.try_remove("/a", -1);
    server.offer(Ok(Features::ALL)).await;
    server.expect(OpCode::TryRemove, "/app/a").await;
    server.answer(ErrorCode::Ok, &[]).await;
    assert_eq!((first.await, client.features().await), (Ok(()), Ok(Features::ALL)));
    server.expect_nothing(&client).await;

    // The next server has a leader that cannot serve the writes.
    server.reconnect().await;
    server.expect_nothing(&client).await;
    let write = client.try_remove("/a", -1);
    let multi = client.keeper_multi(&[Operation::TryRemove { path: "/a", version: -1 }]);
    let list = client.list_recursive("/", 1);
    server.offer(Ok(Features::READS)).await;
    server.expect(OpCode::ListRecursive, "/app").await;
    server.answer(ErrorCode::Ok, &vec!["/app/app".to_owned()].to_bytes()).await;
    assert_eq!((write.await, multi.await), (Err(UNIMPLEMENTED), Err(UNIMPLEMENTED)));
    assert_eq!(list.await.unwrap(), ["/app"]);

    // The last one is Apache ZooKeeper.
    server.reconnect().await;
    let list = client.list_filtered("/", ChildFilter::All, false);
    server.offer(Err(ErrorCode::NoNode)).await;
    assert_eq!((list.await, client.features().await), (Err(UNIMPLEMENTED), Ok(Features::NONE)));
    server.expect_nothing(&client).await;
}

#[tokio::test]
async fn a_multi_read_needs_the_features_of_its_watches_and_lists() {
    let (mut server, client) = Mock::start().await;
    let watch = client.keeper_multi_read(&[Read::Exists { path: "/a", watch: true }]);
    let list = client.keeper_multi_read(&[Read::ListRecursive { path: "/a", limit: 1 }]);
    server.offer(Ok(Features::NONE.with(Feature::FilteredList).with(Feature::MultiRead))).await;
    assert_eq!((watch.await, list.await), (Err(UNIMPLEMENTED), Err(UNIMPLEMENTED)));
    server.expect_nothing(&client).await;
}

#[tokio::test]
async fn a_failed_read_of_the_flags_is_reported_and_not_remembered() {
    let (mut server, client) = Mock::start().await;
    let throttled = client.features();
    server.offer(Err(ErrorCode::ThrottledOp)).await;
    assert_eq!(throttled.await, Err(Error::Refused(ErrorCode::ThrottledOp)));

    let (write, later) = (client.try_remove("/a", -1), client.sync("/"));
    server.expect(OpCode::GetData, "/keeper/feature_flags").await;
    server.reconnect().await;
    for reply in [write, later] {
        assert!(matches!(reply.await, Err(Error::ConnectionLoss(_))));
    }
    server.expect_nothing(&client).await;
}

#[tokio::test]
async fn closing_does_not_wait_forever_for_the_flags() {
    let (mut server, client) = Mock::start().await;
    let features = client.features();
    let lose_connection = async {
        server.expect(OpCode::GetData, "/keeper/feature_flags").await;
        server.close().await;
    };
    timeout(LIMIT, async { tokio::join!(biased; client.close(), lose_connection) }).await.unwrap();
    assert_eq!(client.state(), State::Closed);
    assert_eq!(features.await, Err(Error::Refused(ErrorCode::SessionExpired)));
}
