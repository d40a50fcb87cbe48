# Run with: promtool test rules *.test.yml
# An entry without exp_alerts expects no alert at that time.
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - interval: 1m
    input_series:
      - series: eastguard_ranges_unavailable{job="eastguard",instance="a"}
        values: '0 1 1 0'
    alert_rule_test:
      - { alertname: EastGuardRangesUnavailable, eval_time: 1m }
      - { alertname: EastGuardRangesUnavailable, eval_time: 3m }
      - alertname: EastGuardRangesUnavailable
        eval_time: 75s
        exp_alerts:
          - exp_labels: { severity: critical, job: 'eastguard' }
            exp_annotations:
              summary: Some ranges cannot be written or fully read.
              runbook: docs/operate/alerts.md#rangesunavailable

  - interval: 1m
    input_series:
      - series: eastguard_shards_unavailable{job="eastguard",instance="a"}
        values: '0 1 1 0'
    alert_rule_test:
      - { alertname: EastGuardShardsUnavailable, eval_time: 1m }
      - { alertname: EastGuardShardsUnavailable, eval_time: 3m }
      - alertname: EastGuardShardsUnavailable
        eval_time: 75s
        exp_alerts:
          - exp_labels: { severity: critical, job: 'eastguard' }
            exp_annotations:
              summary: Some metadata shards have no leader.
              runbook: docs/operate/alerts.md#shardsunavailable

  - interval: 1m
    input_series:
      - series: eastguard_ranges_under_replicated{job="eastguard",instance="a"}
        values: '0 2 2 2 0'
      - series: eastguard_ranges_under_replicated{job="eastguard",instance="b"}
        values: '0 2 2 2 0'
    alert_rule_test:
      - { alertname: EastGuardUnderReplicated, eval_time: 165s }
      - { alertname: EastGuardUnderReplicated, eval_time: 4m }
      - alertname: EastGuardUnderReplicated
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard' }
            exp_annotations:
              summary: Some ranges have had too few replicas for 2 minutes.
              runbook: docs/operate/alerts.md#underreplicated

  - interval: 1m
    input_series:
      - series: up{job="eastguard",instance="a"}
        values: '1 0 0 1'
      - series: up{job="other"}
        values: '0x3'
    alert_rule_test:
      - { alertname: EastGuardBrokerDown, eval_time: 90s }
      - { alertname: EastGuardBrokerDown, eval_time: 3m }
      - alertname: EastGuardBrokerDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A broker cannot be scraped.
              runbook: docs/operate/alerts.md#brokerdown

  - interval: 1m
    input_series:
      - series: eastguard_degraded{job="eastguard",instance="a"}
        values: '0 1 0'
    alert_rule_test:
      - { alertname: EastGuardBrokerDegraded, eval_time: 2m }
      - alertname: EastGuardBrokerDegraded
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A broker is slow, hung or partly unreachable, and writes go on without it.
              runbook: docs/operate/alerts.md#brokerdegraded

  - interval: 1m
    input_series:
      - series: eastguard_disk_hung{job="eastguard",instance="a"}
        values: '0 1 0'
    alert_rule_test:
      - { alertname: EastGuardDiskHung, eval_time: 2m }
      - alertname: EastGuardDiskHung
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A disk sync of a broker does not return.
              runbook: docs/operate/alerts.md#diskhung

  - interval: 1m
    input_series:
      - series: eastguard_unreachable_brokers{job="eastguard",instance="a"}
        values: '0 1 1 0'
    alert_rule_test:
      - { alertname: EastGuardLinkBroken, eval_time: 1m }
      - { alertname: EastGuardLinkBroken, eval_time: 3m }
      - alertname: EastGuardLinkBroken
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A broker gets no answer from another live broker.
              runbook: docs/operate/alerts.md#linkbroken

  - interval: 1m
    input_series:
      - series: eastguard_members_without_udp{job="eastguard",instance="a"}
        values: '0 1 0'
    alert_rule_test:
      - { alertname: EastGuardGossipBlocked, eval_time: 2m }
      - alertname: EastGuardGossipBlocked
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: Brokers answer each other over TCP but not over UDP.
              runbook: docs/operate/alerts.md#gossipblocked

  - interval: 1m
    input_series:
      - series: eastguard_drain_remaining{job="eastguard",instance="a",broker="4"}
        values: '20-1x6 14x6 0x9'
    alert_rule_test:
      - { alertname: EastGuardDrainStalled, eval_time: 6m }
      - { alertname: EastGuardDrainStalled, eval_time: 9m }
      - { alertname: EastGuardDrainStalled, eval_time: 22m }
      - alertname: EastGuardDrainStalled
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', broker: '4' }
            exp_annotations:
              summary: A drain has made no progress for 5 minutes.
              runbook: docs/operate/alerts.md#drainstalled

  - interval: 1m
    input_series:
      - series: eastguard_metadata_queue_depth{job="eastguard",instance="a"}
        values: '20x3 30 40 50 50 50'
      - series: eastguard_metadata_queue_depth{job="eastguard",instance="small"}
        values: '0+1x8'
    alert_rule_test:
      - { alertname: EastGuardMetadataQueueRising, eval_time: 330s }
      - { alertname: EastGuardMetadataQueueRising, eval_time: 450s }
      - alertname: EastGuardMetadataQueueRising
        eval_time: 390s
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: The metadata queue has risen for 3 minutes in a row.
              runbook: docs/operate/alerts.md#metadataqueuerising

  - interval: 1m
    input_series:
      - series: eastguard_disk_free_bytes{job="eastguard",instance="a"}
        values: '16 14 50'
      - series: eastguard_disk_total_bytes{job="eastguard",instance="a"}
        values: '100x2'
    alert_rule_test:
      - { alertname: EastGuardDiskFilling, eval_time: 30s }
      - { alertname: EastGuardDiskFilling, eval_time: 2m }
      - alertname: EastGuardDiskFilling
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A disk is more than 85% full or refuses writes.
              runbook: docs/operate/alerts.md#diskfilling

  - interval: 1m
    input_series:
      - series: eastguard_disk_full{job="eastguard",instance="a"}
        values: '0 1 0'
    alert_rule_test:
      - { alertname: EastGuardDiskFull, eval_time: 30s }
      - { alertname: EastGuardDiskFull, eval_time: 2m }
      - alertname: EastGuardDiskFull
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A broker refuses writes because its disk is full.
              runbook: docs/operate/alerts.md#diskfull

  - interval: 1m
    input_series:
      - series: eastguard_segments_damaged{job="eastguard",instance="a"}
        values: '0 1 0'
    alert_rule_test:
      - { alertname: EastGuardDamageFound, eval_time: 30s }
      - { alertname: EastGuardDamageFound, eval_time: 2m }
      - alertname: EastGuardDamageFound
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A broker holds damaged segments.
              runbook: docs/operate/alerts.md#damagefound

  - interval: 1m
    input_series:
      - series: eastguard_repair_stalled_seconds{job="eastguard",instance="a"}
        values: '240 300 0'
    alert_rule_test:
      - { alertname: EastGuardRepairStalled, eval_time: 30s }
      - { alertname: EastGuardRepairStalled, eval_time: 2m }
      - alertname: EastGuardRepairStalled
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A broker cannot copy the segments that it lacks.
              runbook: docs/operate/alerts.md#repairstalled

  - interval: 1m
    input_series:
      - series: eastguard_compactions_failing{job="eastguard",instance="a"}
        values: '0 1 0'
    alert_rule_test:
      - { alertname: EastGuardCompactionFailing, eval_time: 30s }
      - { alertname: EastGuardCompactionFailing, eval_time: 2m }
      - alertname: EastGuardCompactionFailing
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A compaction job has failed and needs an operator.
              runbook: docs/operate/alerts.md#compactionfailing

  - interval: 1m
    input_series:
      - series: eastguard_compaction_delay_seconds{job="eastguard",instance="a"}
        values: '0 5 65 0'
    alert_rule_test:
      - { alertname: EastGuardCompactionOverdue, eval_time: 1m }
      - { alertname: EastGuardCompactionOverdue, eval_time: 3m }
      - alertname: EastGuardCompactionOverdue
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A topic has missed its max_compaction_lag_ms.
              runbook: docs/operate/alerts.md#compactionoverdue

  - interval: 1m
    input_series:
      - series: eastguard_schedule_lateness_seconds{job="eastguard",instance="a"}
        values: '0 30 90 150 0'
      - series: eastguard_schedule_loading_seconds{job="eastguard",instance="b"}
        values: '500 560 620 680 0'
    alert_rule_test:
      - { alertname: EastGuardSchedulesLate, eval_time: 2m }
      - { alertname: EastGuardSchedulesLate, eval_time: 4m }
      - alertname: EastGuardSchedulesLate
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: 'eastguard', instance: 'a' }
            exp_annotations: &schedulesLate
              summary: A scheduled record is a minute late, or a schedule log has been loading for 10 minutes.
              runbook: docs/operate/alerts.md#scheduleslate
          - exp_labels: { severity: critical, job: 'eastguard', instance: 'b' }
            exp_annotations: *schedulesLate

  - interval: 1m
    input_series:
      - series: eastguard_schedule_memory_ratio{job="eastguard",instance="a"}
        values: '0.79 0.8 0.5'
    alert_rule_test:
      - { alertname: EastGuardSchedulesFilling, eval_time: 0m }
      - { alertname: EastGuardSchedulesFilling, eval_time: 2m }
      - alertname: EastGuardSchedulesFilling
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: Scheduled records take 80% of their memory budget on a broker.
              runbook: docs/operate/alerts.md#schedulesfilling

  - interval: 1m
    input_series:
      - series: eastguard_object_store_failing_seconds{job="eastguard",instance="a"}
        values: '0 200 400 0'
    alert_rule_test:
      - { alertname: EastGuardObjectStoreFailing, eval_time: 1m }
      - { alertname: EastGuardObjectStoreFailing, eval_time: 3m }
      - alertname: EastGuardObjectStoreFailing
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: Work on the object store has been failing for five minutes.
              runbook: docs/operate/alerts.md#objectstorefailing

  - interval: 1m
    input_series:
      - series: eastguard_object_store_damaged_segments{job="eastguard",instance="a"}
        values: '0 0 1 0'
    alert_rule_test:
      - { alertname: EastGuardObjectDamaged, eval_time: 1m }
      - { alertname: EastGuardObjectDamaged, eval_time: 3m }
      - alertname: EastGuardObjectDamaged
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: An object in the object store cannot be read.
              runbook: docs/operate/alerts.md#objectdamaged

  - interval: 1m
    input_series:
      - series: eastguard_object_store_upload_lag_seconds{job="eastguard",instance="a"}
        values: '0 3000 4000 0'
    alert_rule_test:
      - { alertname: EastGuardUploadLagging, eval_time: 1m }
      - { alertname: EastGuardUploadLagging, eval_time: 3m }
      - alertname: EastGuardUploadLagging
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A sealed segment has waited an hour for its upload.
              runbook: docs/operate/alerts.md#uploadlagging

  - interval: 1m
    input_series:
      - series: eastguard_quarantined_segments{job="eastguard",instance="a"}
        values: '0 1 0'
    alert_rule_test:
      - { alertname: EastGuardRecordsQuarantined, eval_time: 0m }
      - { alertname: EastGuardRecordsQuarantined, eval_time: 2m }
      - alertname: EastGuardRecordsQuarantined
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A broker has set aside committed records that have left the log.
              runbook: docs/operate/alerts.md#recordsquarantined

  - interval: 1m
    input_series:
      - series: eastguard_failed_assertions{job="eastguard",instance="a"}
        values: '0 1 0'
    alert_rule_test:
      - { alertname: EastGuardAssertionFailed, eval_time: 0m }
      - { alertname: EastGuardAssertionFailed, eval_time: 2m }
      - alertname: EastGuardAssertionFailed
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: An assertion has failed on a broker that is still running.
              runbook: docs/operate/alerts.md#assertionfailed

  - interval: 1m
    input_series:
      - series: eastguard_object_store_backup_failing_seconds{job="eastguard",instance="a"}
        values: '0 200 400 0'
    alert_rule_test:
      - { alertname: EastGuardBackupFailing, eval_time: 1m }
      - { alertname: EastGuardBackupFailing, eval_time: 3m }
      - alertname: EastGuardBackupFailing
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: Scheduled backups have been failing for five minutes.
              runbook: docs/operate/alerts.md#backupfailing

  - interval: 1m
    input_series:
      - series: eastguard_transaction_stalled_partitions{job="eastguard",instance="a"}
        values: '0 1 0'
    alert_rule_test:
      - { alertname: EastGuardTransactionStalled, eval_time: 0m }
      - { alertname: EastGuardTransactionStalled, eval_time: 2m }
      - alertname: EastGuardTransactionStalled
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: An open transaction is holding back the readers of a partition.
              runbook: docs/operate/alerts.md#transactionstalled

  - interval: 1m
    input_series:
      - series: eastguard_deduplication_fill_ratio{job="eastguard",instance="a"}
        values: '0.69 0.7 0.35'
    alert_rule_test:
      - { alertname: EastGuardDeduplicationFilling, eval_time: 0m }
      - { alertname: EastGuardDeduplicationFilling, eval_time: 2m }
      - alertname: EastGuardDeduplicationFilling
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A range or broker is running out of room for deduplication ids.
              runbook: docs/operate/alerts.md#deduplicationfilling

  - interval: 1m
    input_series:
      - series: eastguard_deduplication_memory_ratio{job="eastguard",instance="a"}
        values: '0.69 0.7 0.35'
    alert_rule_test:
      - { alertname: EastGuardDeduplicationFilling, eval_time: 0m }
      - { alertname: EastGuardDeduplicationFilling, eval_time: 2m }
      - alertname: EastGuardDeduplicationFilling
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A range or broker is running out of room for deduplication ids.
              runbook: docs/operate/alerts.md#deduplicationfilling

  - interval: 1m
    input_series:
      - series: eastguard_scrub_repaired_total{job="eastguard",instance="a"}
        values: '0 0 1x70'
    alert_rule_test:
      - { alertname: EastGuardDamageRepaired, eval_time: 1m }
      - { alertname: EastGuardDamageRepaired, eval_time: 65m }
      - alertname: EastGuardDamageRepaired
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: The scrub repaired damage; the disk may be failing.
              runbook: docs/operate/alerts.md#damagerepaired

  - interval: 1m
    input_series:
      - series: eastguard_group_unfinished_records{job="eastguard",instance="a",group="slow"}
        values: '0 0+1000x5 4000'
      - series: eastguard_group_unfinished_records{job="eastguard",instance="a",group="steady"}
        values: '9000x7'
    alert_rule_test:
      - { alertname: EastGuardLagGrowing, eval_time: 330s }
      - { alertname: EastGuardLagGrowing, eval_time: 450s }
      - alertname: EastGuardLagGrowing
        eval_time: 390s
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a', group: 'slow' }
            exp_annotations:
              summary: The lag of a group has grown for 5 minutes in a row.
              runbook: docs/operate/alerts.md#laggrowing

  - interval: 1m
    input_series:
      - series: eastguard_groups_evicted{job="eastguard",instance="a"}
        values: '0 3 0'
    alert_rule_test:
      - { alertname: EastGuardGroupsEvicted, eval_time: 0m }
      - { alertname: EastGuardGroupsEvicted, eval_time: 2m }
      - alertname: EastGuardGroupsEvicted
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: The offsets of idle groups were deleted to make room.
              runbook: docs/operate/alerts.md#groupsevicted

  - interval: 1m
    input_series:
      - series: eastguard_group_missed_records{job="eastguard",instance="a",group="mail"}
        values: '_ 1472 stale'
    alert_rule_test:
      - { alertname: EastGuardRecordsMissed, eval_time: 0m }
      - { alertname: EastGuardRecordsMissed, eval_time: 2m }
      - alertname: EastGuardRecordsMissed
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a', group: 'mail' }
            exp_annotations:
              summary: Records were removed before an active group read them.
              runbook: docs/operate/alerts.md#recordsmissed

  - interval: 1m
    input_series:
      - series: eastguard_group_oldest_unfinished_seconds{job="eastguard",instance="a",group="mail"}
        values: '3550 3610 0'
    alert_rule_test:
      - { alertname: EastGuardRecordUnfinished, eval_time: 0m }
      - { alertname: EastGuardRecordUnfinished, eval_time: 2m }
      - alertname: EastGuardRecordUnfinished
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a', group: 'mail' }
            exp_annotations:
              summary: A group has not finished a record that is over an hour old.
              runbook: docs/operate/alerts.md#recordunfinished

  - interval: 1m
    input_series:
      - series: eastguard_margin_reduced{job="eastguard",instance="a"}
        values: '0 1 1 1 0'
    alert_rule_test:
      - { alertname: EastGuardMarginReduced, eval_time: 2m }
      - { alertname: EastGuardMarginReduced, eval_time: 4m }
      - alertname: EastGuardMarginReduced
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard' }
            exp_annotations:
              summary: The cluster can lose less than its configuration implies.
              runbook: docs/operate/alerts.md#marginreduced

  - interval: 1m
    input_series:
      - series: eastguard_retention_held{job="eastguard",instance="a"}
        values: '1 1 0'
    alert_rule_test:
      - { alertname: EastGuardRetentionHeld, eval_time: 2m }
      - alertname: EastGuardRetentionHeld
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A lone broker keeps expired records until its clock is confirmed.
              runbook: docs/operate/alerts.md#retentionheld

  - interval: 1m
    input_series:
      - series: eastguard_collection_suspended{job="eastguard",instance="a"}
        values: '1 1 0'
    alert_rule_test:
      - { alertname: EastGuardCollectionSuspended, eval_time: 2m }
      - alertname: EastGuardCollectionSuspended
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A broker keeps expired and unreferenced data until a recovery is finished.
              runbook: docs/operate/alerts.md#collectionsuspended

  # The clock starts at 0. The certificates expire after 14 days and 90 s, after 200 s, and after 90 days.
  - interval: 1m
    input_series:
      - series: eastguard_tls_certificate_expiry_timestamp_seconds{job="eastguard",instance="a",listener="outside"}
        values: '1209690 1209690 1209690 200 200 7776000'
    alert_rule_test:
      - { alertname: EastGuardCertificateExpiring, eval_time: 1m }
      - { alertname: EastGuardCertificateExpiring, eval_time: 4m }
      - { alertname: EastGuardCertificateExpiring, eval_time: 5m }
      - alertname: EastGuardCertificateExpiring
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a', listener: 'outside' }
            exp_annotations:
              summary: A listener's certificate expires within 14 days.
              runbook: docs/operate/alerts.md#certificateexpiring
      - { alertname: EastGuardCertificateExpired, eval_time: 3m }
      - { alertname: EastGuardCertificateExpired, eval_time: 5m }
      - alertname: EastGuardCertificateExpired
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: 'eastguard', instance: 'a', listener: 'outside' }
            exp_annotations:
              summary: A listener's certificate has expired.
              runbook: docs/operate/alerts.md#certificateexpired

  - interval: 1m
    input_series:
      - series: eastguard_tls_reload_failing{job="eastguard",instance="a",listener="outside"}
        values: '0 1+0x5 0'
    alert_rule_test:
      - { alertname: EastGuardCertificateReloadFailing, eval_time: 5m }
      - { alertname: EastGuardCertificateReloadFailing, eval_time: 7m }
      - alertname: EastGuardCertificateReloadFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a', listener: 'outside' }
            exp_annotations:
              summary: A listener's new TLS files are unusable, so it keeps the previous ones.
              runbook: docs/operate/alerts.md#certificatereloadfailing

  - interval: 1m
    input_series:
      - series: eastguard_oidc_refresh_failing{job="eastguard",instance="a"}
        values: '0 1+0x10 0'
    alert_rule_test:
      - { alertname: EastGuardOidcRefreshFailing, eval_time: 10m }
      - { alertname: EastGuardOidcRefreshFailing, eval_time: 12m }
      - alertname: EastGuardOidcRefreshFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard', instance: 'a' }
            exp_annotations:
              summary: A broker has been unable to refresh the token issuer's keys for 10 minutes.
              runbook: docs/operate/alerts.md#oidcrefreshfailing

  # Of three brokers, two and then one are ready; then all wait for a quorum; then none answers.
  - interval: 1m
    input_series:
      - series: up{job="eastguard-a",instance="a"}
        values: '1+0x8 0+0x2'
      - series: eastguard_ready{job="eastguard-a",instance="a"}
        values: '1+0x5 0+0x2 stale'
      - series: up{job="eastguard-a",instance="b"}
        values: '1+0x8 0+0x2'
      - series: eastguard_ready{job="eastguard-a",instance="b"}
        values: '1+0x2 0+0x5 stale'
      - series: up{job="eastguard-a",instance="c"}
        values: '1+0x8 0+0x2'
      - series: eastguard_ready{job="eastguard-a",instance="c"}
        values: '0+0x8 stale'
      - series: eastguard_shards_unavailable{job="eastguard-a",instance="b"}
        values: '0+0x5 stale'
    alert_rule_test:
      - { alertname: EastGuardTooFewBrokersReady, eval_time: 225s }
      - alertname: EastGuardTooFewBrokersReady
        eval_time: 4m
        exp_alerts: &few
          - exp_labels: { severity: critical, job: 'eastguard-a' }
            exp_annotations: &fewAnnotations
              summary: No majority of the brokers is ready.
              runbook: docs/operate/alerts.md#toofewbrokersready
      - { alertname: EastGuardTooFewBrokersReady, eval_time: 8m, exp_alerts: *few }
      - { alertname: EastGuardTooFewBrokersReady, eval_time: 11m, exp_alerts: *few }

  # A broker runs, and then the job has no targets.
  - interval: 1m
    input_series:
      - series: up{job="eastguard-a",instance="a"}
        values: '1+0x2 stale'
      - series: eastguard_ready{job="eastguard-a",instance="a"}
        values: '1+0x2 stale'
    alert_rule_test:
      - { alertname: EastGuardTooFewBrokersReady, eval_time: 2m }
      - alertname: EastGuardTooFewBrokersReady
        eval_time: 4m
        exp_alerts:
          - { exp_labels: { severity: critical }, exp_annotations: *fewAnnotations }

  - interval: 1m
    input_series:
      - series: eastguard_ready{job="eastguard-a",instance="a"}
        values: '0+0x5 1+0x10'
      - series: eastguard_caught_up{job="eastguard-a",instance="a"}
        values: '0+0x15 1'
      - series: eastguard_ready{job="eastguard-a",instance="b"}
        values: '0+0x15 1'
    alert_rule_test:
      - { alertname: EastGuardBrokerNotReady, eval_time: 14m }
      - { alertname: EastGuardBrokerNotReady, eval_time: 16m }
      - alertname: EastGuardBrokerNotReady
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: 'eastguard-a', instance: 'a' }
            exp_annotations: &notReady
              summary: A broker has not been ready, or has not caught up, for 15 minutes.
              runbook: docs/operate/alerts.md#brokernotready
          - exp_labels: { severity: warning, job: 'eastguard-a', instance: 'b' }
            exp_annotations: *notReady
