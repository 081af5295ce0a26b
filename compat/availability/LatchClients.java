import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderLatchListener;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryForever;

/**
 * Three Curator clients that compete for one LeaderLatch. The argument is their connect string.
 *
 * <p>Each line on standard input is answered with five numbers: the clients that are connected and
 * those that hold the latch now, and how often a connection was suspended, a session was lost and
 * the latch was lost.
 */
public final class LatchClients {
    private static final int CLIENTS = 3;

    public static void main(String[] arguments) throws Exception {
        AtomicInteger suspended = new AtomicInteger();
        AtomicInteger lostSessions = new AtomicInteger();
        AtomicInteger lostLatches = new AtomicInteger();
        List<CuratorFramework> clients = new ArrayList<>();
        List<LeaderLatch> latches = new ArrayList<>();
        for (int index = 0; index < CLIENTS; index++) {
            // With the ensemble tracker, the clients would move to the other members.
            CuratorFramework client = CuratorFrameworkFactory.builder()
                .connectString(arguments[0])
                .ensembleTracker(false)
                .retryPolicy(new RetryForever(100))
                .build();
            client.getConnectionStateListenable().addListener((ignored, state) -> {
                if (state == ConnectionState.SUSPENDED) {
                    suspended.incrementAndGet();
                } else if (state == ConnectionState.LOST) {
                    lostSessions.incrementAndGet();
                }
            });
            client.start();
            LeaderLatch latch = new LeaderLatch(client, "/latch");
            latch.addListener(new LeaderLatchListener() {
                @Override
                public void isLeader() {}

                @Override
                public void notLeader() {
                    lostLatches.incrementAndGet();
                }
            });
            latch.start();
            clients.add(client);
            latches.add(latch);
        }
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        while (input.readLine() != null) {
            long connected = clients.stream().filter(it -> it.getZookeeperClient().isConnected()).count();
            long holders = latches.stream().filter(LeaderLatch::hasLeadership).count();
            System.out.println(connected + " " + holders + " " + suspended + " " + lostSessions + " " + lostLatches);
        }
        System.exit(0);
    }
}
