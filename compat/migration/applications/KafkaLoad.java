import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

/**
 * Numbers go through Kafka, and each must arrive. Argument: the brokers.
 *
 * <p>"topic NAME" makes a topic, which from then on takes its share; "gaps" tells the longest gaps since it was last
 * asked; "count" prints the number of acknowledged messages; "attempt NAME" tries to create an unused topic; "end" ends
 * with the figures.
 */
public final class KafkaLoad {
    private static final long PERIOD_MS = 5;
    private static final long LAST_MS = 60_000;

    private final Map<String, Object> common;
    private final List<String> topics = new CopyOnWriteArrayList<>();
    private final Marks acknowledged = new Marks();
    private final Marks received = new Marks();
    private int sent;
    private volatile int refused;
    private volatile boolean ending;

    public static void main(String[] arguments) throws Exception {
        new KafkaLoad(arguments[0]).run();
    }

    private KafkaLoad(String brokers) {
        common = Map.of("bootstrap.servers", brokers, "metadata.max.age.ms", 1000);
    }

    private void run() throws Exception {
        Thread producing = new Thread(this::produce);
        Thread consuming = new Thread(this::consume);
        consuming.setDaemon(true);
        producing.start();
        consuming.start();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        String line;
        while ((line = input.readLine()) != null && !line.equals("end")) {
            System.out.println(switch (line) {
                case "gaps" -> gaps();
                case "count" -> Integer.toString(acknowledged.count());
                default -> line.startsWith("attempt ") ? attempt(line.split(" ")[1]) : create(line.split(" ")[1]);
            });
        }
        ending = true;
        producing.join();
        long end = System.currentTimeMillis() + LAST_MS;
        while (received.missing(acknowledged) > 0 && System.currentTimeMillis() < end) {
            Thread.sleep(100);
        }
        System.out.printf(
                "sent=%d; refused=%d; acknowledged=%d; received=%d; received again=%d; lost=%d%n",
                sent, refused, acknowledged.count(), received.count(), received.again, received.missing(acknowledged));
        System.exit(0);
    }

    private String gaps() {
        return acknowledged.takeGap() + " ms between acknowledgements, " + received.takeGap() + " ms between receipts";
    }

    private String create(String topic) throws Exception {
        long began = System.currentTimeMillis();
        try (Admin admin = Admin.create(common)) {
            NewTopic wanted = new NewTopic(topic, Optional.of(2), Optional.of((short) 2));
            admin.createTopics(List.of(wanted)).all().get(4, TimeUnit.MINUTES);
        }
        topics.add(topic);
        return "topic " + topic + " created in " + (System.currentTimeMillis() - began) + " ms";
    }

    /** Tries to create a topic that gets no messages. Returns "created", or the error. */
    private String attempt(String topic) throws InterruptedException {
        try (Admin admin = Admin.create(common)) {
            admin.createTopics(List.of(new NewTopic(topic, 2, (short) 2))).all().get();
            return "created";
        } catch (ExecutionException error) {
            return error.getCause().toString();
        }
    }

    private void produce() {
        Map<String, Object> settings = new HashMap<>(common);
        settings.put("acks", "all");
        // Else the first messages to a new topic can overtake each other and are refused for ever (KAFKA-15591).
        settings.put("max.in.flight.requests.per.connection", 1);
        try (KafkaProducer<Integer, Integer> producer =
                new KafkaProducer<>(settings, new IntegerSerializer(), new IntegerSerializer())) {
            while (!ending) {
                Thread.sleep(PERIOD_MS);
                if (!topics.isEmpty()) {
                    int number = sent++;
                    String topic = topics.get(number % topics.size());
                    producer.send(new ProducerRecord<>(topic, number, number), (metadata, failure) -> {
                        if (failure == null) {
                            acknowledged.add(number);
                        } else {
                            refused++; // only the thread of the producer comes here
                            System.err.println("refused " + number + ": " + failure);
                        }
                    });
                }
            }
        } catch (InterruptedException impossible) {
            throw new IllegalStateException(impossible);
        }
    }

    private void consume() {
        Map<String, Object> settings = new HashMap<>(common);
        settings.put("group.id", "readers");
        settings.put("auto.offset.reset", "earliest");
        try (KafkaConsumer<Integer, Integer> consumer =
                new KafkaConsumer<>(settings, new IntegerDeserializer(), new IntegerDeserializer())) {
            consumer.subscribe(Pattern.compile("stage-.*"));
            while (true) {
                for (ConsumerRecord<Integer, Integer> message : consumer.poll(Duration.ofMillis(100))) {
                    received.add(message.value());
                }
            }
        }
    }

    /** Numbers that came by, and when. */
    private static final class Marks {
        private final BitSet numbers = new BitSet();
        private long last;
        private long longestGapMs;
        int again;

        synchronized void add(int number) {
            long now = System.currentTimeMillis();
            longestGapMs = Math.max(longestGapMs, last == 0 ? 0 : now - last);
            last = now;
            again += numbers.get(number) ? 1 : 0;
            numbers.set(number);
        }

        synchronized long takeGap() {
            long taken = longestGapMs;
            longestGapMs = 0;
            return taken;
        }

        synchronized int count() {
            return numbers.cardinality();
        }

        synchronized int missing(Marks others) {
            synchronized (others) {
                BitSet missing = (BitSet) others.numbers.clone();
                missing.andNot(numbers);
                return missing.cardinality();
            }
        }
    }
}
