// The loads of types.ts with Kafka's Java clients and their default settings. Reads one command per
// line and prints one JSON result for each. A failed send ends the process.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import org.HdrHistogram.Histogram;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class LoadGenerator {
  public static void main(String[] args) {
    Map<String, Object> config = Map.of("bootstrap.servers", args[0]);
    var bytes = new ByteArraySerializer();
    var commands = new BufferedReader(new InputStreamReader(System.in));
    try {
      var producer = new KafkaProducer<>(config, bytes, bytes);
      for (String line; (line = commands.readLine()) != null; ) {
        String[] words = line.split(" ");
        System.out.println(
            switch (words[0]) {
              case "closed-loop" ->
                  new Sender(producer, words)
                      .closedLoop(Integer.parseInt(words[5]), Double.parseDouble(words[6]));
              case "fixed-rate" -> new Sender(producer, words).fixedRate(Integer.parseInt(words[5]));
              case "transactions" -> transactions(config, words);
              default -> consume(config, words[1], Long.parseLong(words[2]));
            });
      }
    } catch (Exception error) {
      fail(error);
    }
    System.exit(0);
  }

  static void fail(Exception error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }

  static String consume(Map<String, Object> config, String topic, long count) {
    var bytes = new ByteArrayDeserializer();
    try (var consumer = new KafkaConsumer<>(config, bytes, bytes)) {
      List<TopicPartition> partitions =
          consumer.partitionsFor(topic).stream()
              .map(info -> new TopicPartition(topic, info.partition()))
              .toList();
      consumer.assign(partitions);
      consumer.seekToBeginning(partitions);
      long read = 0;
      while (read < count) for (var record : consumer.poll(Duration.ofSeconds(1))) read++;
      // Closing would otherwise wait for the next fetch, which waits for new records.
      consumer.close(CloseOptions.timeout(Duration.ZERO));
      return "{\"records\":" + read + "}";
    }
  }

  static final Map<Integer, KafkaProducer<byte[], byte[]>> TRANSACTIONAL = new ConcurrentHashMap<>();

  static KafkaProducer<byte[], byte[]> transactional(Map<String, Object> common, int number) {
    var config = new HashMap<>(common);
    config.put("transactional.id", "bench-" + number);
    var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
    producer.initTransactions();
    return producer;
  }

  static String transactions(Map<String, Object> config, String[] words) throws InterruptedException {
    var senders = new ArrayList<Sender>();
    var threads = new ArrayList<Thread>();
    for (int i = 0; i < Integer.parseInt(words[5]); i++) {
      var sender = new Sender(TRANSACTIONAL.computeIfAbsent(i, n -> transactional(config, n)), words);
      var thread = new Thread(() -> sender.transactions(Integer.parseInt(words[6])));
      thread.start();
      senders.add(sender);
      threads.add(thread);
    }
    for (var thread : threads) thread.join();
    var total = senders.remove(0);
    for (var sender : senders) {
      total.sent += sender.sent;
      total.latency.add(sender.latency);
    }
    return total.finish();
  }

  static class Sender {
    final KafkaProducer<byte[], byte[]> producer;
    final String[] topics;
    final byte[] value;
    final int keys;
    final long beganNs = System.nanoTime();
    final long endNs;
    /** In microseconds. Only one thread writes to it. */
    final Histogram latency = new Histogram(3);

    long sent;

    Sender(KafkaProducer<byte[], byte[]> producer, String[] words) {
      this.producer = producer;
      topics = words[1].split(",");
      value = new byte[Integer.parseInt(words[2])];
      new Random().nextBytes(value);
      keys = Integer.parseInt(words[3]);
      endNs = beganNs + (long) (Double.parseDouble(words[4]) * 1e9);
    }

    String closedLoop(int callers, double recordsMax) throws InterruptedException {
      var idle = new Semaphore(callers);
      while (sent < recordsMax && System.nanoTime() < endNs) {
        idle.acquire();
        send(System.nanoTime(), idle::release);
      }
      return finish();
    }

    String fixedRate(int perSecond) {
      for (long dueNs = beganNs; dueNs < endNs; dueNs = beganNs + sent * 1_000_000_000 / perSecond) {
        // Sends in steps of a millisecond, like the Node generator.
        while (System.nanoTime() < dueNs) LockSupport.parkNanos(1_000_000);
        send(dueNs, () -> {});
      }
      return finish();
    }

    void transactions(int size) {
      try {
        for (long sinceNs; (sinceNs = System.nanoTime()) < endNs; ) {
          producer.beginTransaction();
          for (int i = 0; i < size; i++) producer.send(next());
          producer.commitTransaction();
          latency.recordValue((System.nanoTime() - sinceNs) / 1000);
        }
      } catch (Exception error) {
        fail(error);
      }
    }

    ProducerRecord<byte[], byte[]> next() {
      String topic = topics[(int) (sent % topics.length)];
      byte[] key = keys == 0 ? null : ("key-" + sent * 7919 % keys).getBytes(StandardCharsets.UTF_8);
      sent++;
      return new ProducerRecord<>(topic, key, value);
    }

    void send(long sinceNs, Runnable onStored) {
      producer.send(
          next(),
          (place, error) -> {
            if (error != null) fail(error);
            latency.recordValue((System.nanoTime() - sinceNs) / 1000);
            onStored.run();
          });
    }

    String finish() {
      producer.flush();
      double p50 = latency.getValueAtPercentile(50) / 1000.0;
      double p99 = latency.getValueAtPercentile(99) / 1000.0;
      return "{\"records\":" + sent + ",\"p50Ms\":" + p50 + ",\"p99Ms\":" + p99 + "}";
    }
  }
}
