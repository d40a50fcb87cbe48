import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;

/** Counts each key's records. See ../transactions/workers.ts; a state directory follows its arguments. */
public class KeyCount {
    public static void main(String[] args) throws Exception {
        var builder = new StreamsBuilder();
        builder.<String, String>stream(args[1])
                .groupByKey()
                .aggregate(
                        () -> ":0",
                        (key, value, last) -> value + ":" + (Long.parseLong(last.split(":")[1]) + 1),
                        Materialized.as("counts"))
                .toStream()
                .to(args[2]);
        var config = new HashMap<String, Object>(Map.of(
                "application.id", args[3],
                "bootstrap.servers", args[0],
                "state.dir", args[4],
                "processing.guarantee", "exactly_once_v2",
                "producer.transaction.timeout.ms", 600_000,
                // A static member takes over after a restart without waiting for a session timeout.
                "main.consumer.group.instance.id", "only",
                // Without a cache, every update reaches the changelog and the output.
                "statestore.cache.max.bytes", 0,
                "commit.interval.ms", 500,
                "default.key.serde", Serdes.StringSerde.class,
                "default.value.serde", Serdes.StringSerde.class));
        // The test compares the whole changelog with the input, so compaction must leave it alone.
        config.put("topic.min.compaction.lag.ms", "3600000");
        try (var streams = new KafkaStreams(builder.build(), new StreamsConfig(config))) {
            streams.setStateListener((state, previous) -> {
                if (state == KafkaStreams.State.ERROR) Runtime.getRuntime().halt(1);
            });
            streams.start();
            System.in.readAllBytes();
        }
    }
}
