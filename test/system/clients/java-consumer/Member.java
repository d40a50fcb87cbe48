import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Collection;
import java.util.HashMap;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A group member. See ../consumer-protocol/members.ts for the arguments and the output. */
public class Member implements ConsumerRebalanceListener {
    private final KafkaConsumer<?, ?> consumer;
    private final HashMap<TopicPartition, OffsetAndMetadata> nextOffsets = new HashMap<>();

    private Member(KafkaConsumer<?, ?> consumer) {
        this.consumer = consumer;
    }

    public static void main(String[] args) {
        var config = new HashMap<String, Object>();
        config.put("bootstrap.servers", args[0]);
        config.put("group.id", args[2]);
        config.put("auto.offset.reset", "earliest");
        config.put("auto.commit.interval.ms", 1000);
        var mode = args[3];
        if (mode.equals("consumer")) config.put("group.protocol", "consumer");
        else config.put("heartbeat.interval.ms", 500);
        if (mode.equals("cooperative"))
            config.put("partition.assignment.strategy", CooperativeStickyAssignor.class.getName());
        var stop = CompletableFuture.runAsync(() -> new java.util.Scanner(System.in).hasNext());
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            var listener = new Member(consumer);
            if (mode.equals("consumer")) consumer.subscribe(new SubscriptionPattern(args[1]), listener);
            else consumer.subscribe(Pattern.compile(args[1]), listener);
            while (!stop.isDone()) {
                var records = consumer.poll(Duration.ofMillis(100));
                for (var record : records)
                    print("record", record.topic(), record.partition(), record.value());
                listener.nextOffsets.putAll(records.nextOffsets());
            }
        }
    }

    private static void print(String event, String topic, int partition, String value) {
        var micros = ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now());
        System.out.println(micros + " " + event + " " + topic + ":" + partition + " " + value);
    }

    private static void print(String event, Collection<TopicPartition> partitions) {
        for (var each : partitions) print(event, each.topic(), each.partition(), "");
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        print("assigned", partitions);
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        if (partitions.isEmpty()) return;
        try {
            Thread.sleep(700);
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
        // A cooperative member reads on after the automatic commit that begins a rebalance. Without
        // arguments, a commit omits a partition whose position is being validated after a roll.
        consumer.commitSync(new HashMap<>(nextOffsets));
        nextOffsets.keySet().removeAll(partitions);
        print("revoked", partitions);
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> partitions) {
        print("lost", partitions);
    }
}
