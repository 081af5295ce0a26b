import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderSelector;
import org.apache.curator.framework.recipes.leader.LeaderSelectorListener;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.StandardLockInternalsDriver;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.ZooKeeper;

/**
 * Curator clients that compete with InterProcessMutex, LeaderLatch or LeaderSelector until standard input ends.
 *
 * <p>The argument is a plan as contenders.py writes it. events.py describes the output.
 */
public final class CuratorContenders {
    private static final int TICK_MS = 50;
    /** A tick that is later than this is reported as a pause of the process. */
    private static final double PAUSE_S = 0.1;
    private static final int RETRY_MS = 200;

    public static void main(String[] arguments) throws Exception {
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            Contender contender = new Contender(line.split(" "));
            new Thread(contender::run, contender.name).start();
        }
        new Thread(CuratorContenders::reportPauses).start();
        System.in.readAllBytes();
        System.exit(0);
    }

    /** On Linux, this is the same clock as Python's time.monotonic. */
    private static double now() {
        return System.nanoTime() / 1e9;
    }

    private static void emit(String name, String kind, Object detail) {
        System.out.println(now() + " " + name + " " + kind + " " + detail);
    }

    private static void sleep(int milliseconds) {
        try {
            Thread.sleep(milliseconds);
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }

    private static void reportPauses() {
        double previous = now();
        while (true) {
            sleep(TICK_MS);
            double current = now();
            double late = current - previous - TICK_MS / 1e3;
            if (late > PAUSE_S) {
                emit("curator", "paused", late);
            }
            previous = current;
        }
    }

    /** Sorts by the sequence number alone, so that kazoo's contenders get their right places. */
    private static final class SharedDriver extends StandardLockInternalsDriver {
        @Override
        public String fixForSorting(String name, String lockName) {
            return name.substring(name.length() - 10);
        }
    }

    /** One client with a session of its own. */
    private static final class Contender {
        private final String name;
        private final String recipe;
        private final String path;
        private final int holdMs;
        private final Random random;
        private final CuratorFramework client;
        private boolean isConnected;
        private boolean isHolding;
        private volatile boolean hasLostSession;

        Contender(String[] words) {
            name = words[0];
            recipe = words[1];
            path = words[2];
            int sessionMs = Integer.parseInt(words[4]);
            holdMs = Integer.parseInt(words[5]);
            random = new Random(Long.parseLong(words[6]));
            // With the ensemble tracker, the client would bypass the proxies.
            client = CuratorFrameworkFactory.builder()
                .connectString(words[3])
                .ensembleTracker(false)
                .sessionTimeoutMs(sessionMs)
                .connectionTimeoutMs(sessionMs)
                .retryPolicy(new RetryForever(RETRY_MS))
                .build();
            client.getConnectionStateListenable().addListener((ignored, state) -> changed(state));
        }

        void run() {
            client.start();
            while (true) {
                try {
                    client.blockUntilConnected();
                    hasLostSession = false;
                    contend();
                } catch (Exception error) {
                    emit(name, "error", error);
                    sleep(RETRY_MS);
                }
            }
        }

        private void contend() throws Exception {
            if (recipe.equals("LeaderLatch")) {
                try (LeaderLatch latch = new LeaderLatch(client, path, name)) {
                    latch.start();
                    latch.await();
                    String winner = latch.getLastPathIsLeader();
                    boolean hasHeld = hold(latch::hasLeadership);
                    String current = latch.getOurPath();
                    if (hasHeld && !hasLostSession && current != null && !current.equals(winner)) {
                        emit(name, "replaced", winner + " by " + current + ", leads: " + latch.hasLeadership());
                    }
                }
            } else if (recipe.equals("LeaderSelector")) {
                select();
            } else {
                InterProcessMutex mutex = name.startsWith("shared-all")
                    ? new InterProcessMutex(client, path, new SharedDriver())
                    : new InterProcessMutex(client, path);
                mutex.acquire();
                hold(mutex::isOwnedByCurrentThread);
                mutex.release();
            }
        }

        /** Runs one attempt of a LeaderSelector, and throws the exception that has ended it. */
        private void select() throws Exception {
            LeaderSelectorListener listener = new LeaderSelectorListener() {
                @Override
                public void takeLeadership(CuratorFramework ignored) throws InterruptedException {
                    hold(() -> true);
                }

                @Override
                public void stateChanged(CuratorFramework ignored, ConnectionState state) {
                    // The contender's own listener ends the hold.
                }
            };
            CompletableFuture<Future<?>> attempt = new CompletableFuture<>();
            ThreadPoolExecutor executor = new ThreadPoolExecutor(1, 1, 0, TimeUnit.SECONDS, new SynchronousQueue<>()) {
                @Override
                protected void afterExecute(Runnable task, Throwable ignored) {
                    attempt.complete((Future<?>) task);
                }
            };
            try (LeaderSelector selector = new LeaderSelector(client, path, executor, listener)) {
                selector.start();
                attempt.get().get();
            } finally {
                executor.shutdown();
            }
        }

        /** Holds the lock for a random time or until SUSPENDED. Returns false if it never held it. */
        private synchronized boolean hold(BooleanSupplier isOwner) throws InterruptedException {
            // After LOST, a recipe can succeed with the znode of the session that Curator has
            // abandoned. An application must discard that attempt, whatever the server does.
            if (!isConnected || hasLostSession || !isOwner.getAsBoolean()) {
                return false;
            }
            isHolding = true;
            emit(name, "acquired", connection());
            wait(holdMs / 2 + random.nextInt(holdMs));
            if (isHolding) {
                isHolding = false;
                emit(name, "released", "");
            }
            return true;
        }

        private synchronized void changed(ConnectionState state) {
            isConnected = state.isConnected();
            if (isConnected) {
                emit(name, "connected", connection());
                return;
            }
            if (state == ConnectionState.LOST) {
                hasLostSession = true;
            }
            emit(name, state == ConnectionState.LOST ? "lost" : "suspended", "");
            isHolding = false;
            notifyAll();
        }

        /** Returns the session id and the port of the server. */
        private String connection() {
            try {
                ZooKeeper handle = client.getZookeeperClient().getZooKeeper();
                // The address has no public accessor.
                String port = handle.toString().replaceAll(".*remoteserver:\\S*:(\\d+) .*", "$1");
                return "0x" + Long.toHexString(handle.getSessionId()) + " port " + port;
            } catch (Exception error) {
                return "unknown";
            }
        }
    }
}
