import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.processor.StateRestoreListener;

/** Counts the words of "lines" into "counts". Arguments: brokers, state directory, group protocol. */
public class WordCount implements StateRestoreListener {
    public static void main(String[] args) throws Exception {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("lines")
                .flatMapValues(line -> List.of(line.split(" ")))
                .groupBy((key, word) -> word)
                .count(Materialized.as("words"))
                .toStream()
                .mapValues(count -> count.toString())
                .to("counts");
        var config = new HashMap<String, Object>(Map.of(
                "application.id", "wordcount",
                "bootstrap.servers", args[0],
                "state.dir", args[1],
                "group.protocol", args[2],
                // Without a cache, every update reaches the changelog.
                "statestore.cache.max.bytes", 0,
                "commit.interval.ms", 1000,
                "repartition.purge.interval.ms", 1000,
                "default.key.serde", Serdes.StringSerde.class,
                "default.value.serde", Serdes.StringSerde.class));
        // A static member takes over after a restart without waiting for a session timeout.
        if (args[2].equals("classic")) config.put("main.consumer.group.instance.id", "only");
        try (var streams = new KafkaStreams(builder.build(), new StreamsConfig(config))) {
            streams.setGlobalStateRestoreListener(new WordCount());
            streams.setStateListener((state, previous) -> {
                if (state == KafkaStreams.State.ERROR) Runtime.getRuntime().halt(1);
            });
            streams.start();
            System.in.readAllBytes();
        }
    }

    @Override
    public void onRestoreStart(TopicPartition partition, String store, long start, long end) {}

    @Override
    public void onBatchRestored(TopicPartition partition, String store, long end, long records) {}

    /** Prints the number of changelog records that were read for one partition. */
    @Override
    public void onRestoreEnd(TopicPartition partition, String store, long records) {
        System.out.println(records);
    }
}
