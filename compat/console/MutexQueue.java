import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;

/**
 * Contenders for one InterProcessMutex, which is never released. The arguments are the connect
 * string, the path of the lock and the number of contenders.
 *
 * <p>Each line on standard input is answered with the contenders' znodes, in Curator's own order.
 */
public final class MutexQueue {
    public static void main(String[] arguments) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.newClient(arguments[0], new RetryForever(100));
        client.start();
        String path = arguments[1];
        int contenders = Integer.parseInt(arguments[2]);
        InterProcessMutex mutex = new InterProcessMutex(client, path);
        mutex.acquire();
        for (int index = 1; index < contenders; index++) {
            new Thread(() -> {
                try {
                    new InterProcessMutex(client, path).acquire();
                } catch (Exception error) {
                    error.printStackTrace();
                }
            }).start();
        }
        while (mutex.getParticipantNodes().size() < contenders) {
            Thread.sleep(50);
        }
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        while (input.readLine() != null) {
            System.out.println(String.join(" ", mutex.getParticipantNodes()));
        }
        System.exit(0);
    }
}
