//! The graphs of the page Timeline.

use std::time::Duration;

use crate::site::World;

#[tokio::test]
async fn the_graphs_show_the_p99_of_each_sample_and_the_resources() {
    let world = World::start(|_| ()).await;
    let ann = world.site.sign_in("ann").await;
    let write = async {
        for number in 0..10_000 {
            world.create(&format!("/{number}"), "").await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let page = tokio::select! {
        page = ann.until("timeline", |text| text.contains("p99 write latency per sample")) => page,
        () = write => panic!("the graph did not appear"),
    };
    page.says("Memory in MiB").says("Disk space used").says("Watches");
}
