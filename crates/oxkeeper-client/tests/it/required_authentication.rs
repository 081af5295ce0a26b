//! A server that requires authentication refuses one request and then closes the connection.

use oxkeeper_client::{Error, ErrorCode, OpCode};

use super::LIMIT;
use super::mock::Mock;

const CODE: ErrorCode = ErrorCode::SessionClosedRequireAuth;

#[tokio::test]
async fn a_later_request_is_not_sent_on_the_connection_that_is_about_to_close() {
    let (mut server, client) = Mock::start().await;
    let first = client.sync("/a");
    server.expect(OpCode::Sync, "/app/a").await;
    server.answer(CODE, &[]).await;
    assert_eq!(first.await, Err(Error::Refused(CODE)));

    let second = client.sync("/b");
    server.accept_next().await;
    server.expect(OpCode::Sync, "/app/b").await;
    server.answer(CODE, &[]).await;
    assert_eq!(second.await, Err(Error::Refused(CODE)));
}

#[tokio::test]
async fn a_pipelined_request_names_the_reason_for_the_lost_connection() {
    let (mut server, client) = Mock::start().await;
    let (first, second) = (client.sync("/a"), client.sync("/b"));
    server.expect(OpCode::Sync, "/app/a").await;
    server.answer(CODE, &[]).await;
    assert_eq!(first.await, Err(Error::Refused(CODE)));
    let reason = "the server accepts only authenticated clients".to_owned();
    assert_eq!(second.within(LIMIT).await, Err(Error::ConnectionLoss(reason)));
}
