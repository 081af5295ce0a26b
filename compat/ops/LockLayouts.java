import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.FutureTask;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.retry.RetryForever;

/**
 * Each line on standard input, "lease", "read" or "write", starts a session that asks for that lock
 * and never releases it. The answer is the session's id. The line "holders" lists the sessions that
 * have got their lock. The argument is the connect string.
 */
public final class LockLayouts {
    public static void main(String[] arguments) throws Exception {
        Set<String> holders = new ConcurrentSkipListSet<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String kind = line;
            if (kind.equals("holders")) {
                System.out.println(String.join(" ", holders));
                continue;
            }
            CuratorFramework client = CuratorFrameworkFactory.newClient(arguments[0], new RetryForever(100));
            client.start();
            client.blockUntilConnected();
            String session = "0x" + Long.toHexString(client.getZookeeperClient().getZooKeeper().getSessionId());
            Callable<Boolean> acquire = () -> {
                InterProcessReadWriteLock lock = new InterProcessReadWriteLock(client, "/rw");
                if (kind.equals("lease")) {
                    new InterProcessSemaphoreV2(client, "/pool", 2).acquire();
                } else if (kind.equals("read")) {
                    lock.readLock().acquire();
                } else {
                    lock.writeLock().acquire();
                }
                return holders.add(session);
            };
            new Thread(new FutureTask<>(acquire)).start();
            System.out.println(session);
        }
        System.exit(0);
    }
}
