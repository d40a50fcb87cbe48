# Alerting rules. Scrape each cluster as one job whose name starts with "eastguard".
groups:
  - name: eastguard
    rules:
      - alert: EastGuardTooFewBrokersReady
        expr: |
          count by (job) (up{job=~"eastguard.*"}) unless (
            2 * count by (job) (eastguard_ready == 1)
            > count by (job) (up{job=~"eastguard.*"})
          )
          or absent(up{job=~"eastguard.*"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No majority of the brokers is ready.
          runbook: docs/operate/alerts.md#toofewbrokersready

      - alert: EastGuardRangesUnavailable
        expr: max by (job) (eastguard_ranges_unavailable) > 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: Some ranges cannot be written or fully read.
          runbook: docs/operate/alerts.md#rangesunavailable

      - alert: EastGuardShardsUnavailable
        expr: max by (job) (eastguard_shards_unavailable) > 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: Some metadata shards have no leader.
          runbook: docs/operate/alerts.md#shardsunavailable

      - alert: EastGuardUnderReplicated
        expr: max by (job) (eastguard_ranges_under_replicated) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Some ranges have had too few replicas for 2 minutes.
          runbook: docs/operate/alerts.md#underreplicated

      - alert: EastGuardMarginReduced
        expr: max by (job) (eastguard_margin_reduced) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The cluster can lose less than its configuration implies.
          runbook: docs/operate/alerts.md#marginreduced

      - alert: EastGuardCollectionSuspended
        expr: eastguard_collection_suspended > 0
        labels: { severity: warning }
        annotations:
          summary: A broker keeps expired and unreferenced data until a recovery is finished.
          runbook: docs/operate/alerts.md#collectionsuspended

      - alert: EastGuardRetentionHeld
        expr: eastguard_retention_held > 0
        labels: { severity: warning }
        annotations:
          summary: A lone broker keeps expired records until its clock is confirmed.
          runbook: docs/operate/alerts.md#retentionheld

      - alert: EastGuardBrokerDown
        expr: up{job=~"eastguard.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A broker cannot be scraped.
          runbook: docs/operate/alerts.md#brokerdown

      - alert: EastGuardBrokerNotReady
        expr: eastguard_ready == 0 or eastguard_caught_up == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A broker has not been ready, or has not caught up, for 15 minutes.
          runbook: docs/operate/alerts.md#brokernotready

      - alert: EastGuardBrokerDegraded
        expr: eastguard_degraded == 1
        labels: { severity: warning }
        annotations:
          summary: A broker is slow, hung or partly unreachable, and writes go on without it.
          runbook: docs/operate/alerts.md#brokerdegraded

      - alert: EastGuardDiskHung
        expr: eastguard_disk_hung == 1
        labels: { severity: warning }
        annotations:
          summary: A disk sync of a broker does not return.
          runbook: docs/operate/alerts.md#diskhung

      - alert: EastGuardLinkBroken
        expr: eastguard_unreachable_brokers > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A broker gets no answer from another live broker.
          runbook: docs/operate/alerts.md#linkbroken

      - alert: EastGuardGossipBlocked
        expr: eastguard_members_without_udp > 0
        labels: { severity: warning }
        annotations:
          summary: Brokers answer each other over TCP but not over UDP.
          runbook: docs/operate/alerts.md#gossipblocked

      - alert: EastGuardDrainStalled
        expr: |
          max by (job, broker) (
            eastguard_drain_remaining > 0 and changes(eastguard_drain_remaining[2m]) == 0
          )
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: A drain has made no progress for 5 minutes.
          runbook: docs/operate/alerts.md#drainstalled

      - alert: EastGuardMetadataQueueRising
        expr: |
          eastguard_metadata_queue_depth >= 10
          and avg_over_time(eastguard_metadata_queue_depth[1m]) > avg_over_time(eastguard_metadata_queue_depth[1m] offset 1m)
          and avg_over_time(eastguard_metadata_queue_depth[1m] offset 1m) > avg_over_time(eastguard_metadata_queue_depth[1m] offset 2m)
          and avg_over_time(eastguard_metadata_queue_depth[1m] offset 2m) > avg_over_time(eastguard_metadata_queue_depth[1m] offset 3m)
        labels: { severity: warning }
        annotations:
          summary: The metadata queue has risen for 3 minutes in a row.
          runbook: docs/operate/alerts.md#metadataqueuerising

      - alert: EastGuardDiskFilling
        expr: eastguard_disk_free_bytes / eastguard_disk_total_bytes < 0.15 or eastguard_disk_full == 1
        labels: { severity: warning }
        annotations:
          summary: A disk is more than 85% full or refuses writes.
          runbook: docs/operate/alerts.md#diskfilling

      - alert: EastGuardDiskFull
        expr: eastguard_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: A broker refuses writes because its disk is full.
          runbook: docs/operate/alerts.md#diskfull

      - alert: EastGuardDamageFound
        expr: eastguard_segments_damaged > 0
        labels: { severity: critical }
        annotations:
          summary: A broker holds damaged segments.
          runbook: docs/operate/alerts.md#damagefound

      - alert: EastGuardRecordsQuarantined
        expr: eastguard_quarantined_segments > 0
        labels: { severity: critical }
        annotations:
          summary: A broker has set aside committed records that have left the log.
          runbook: docs/operate/alerts.md#recordsquarantined

      - alert: EastGuardAssertionFailed
        expr: eastguard_failed_assertions > 0
        labels: { severity: warning }
        annotations:
          summary: An assertion has failed on a broker that is still running.
          runbook: docs/operate/alerts.md#assertionfailed

      - alert: EastGuardRepairStalled
        expr: eastguard_repair_stalled_seconds >= 300
        labels: { severity: warning }
        annotations:
          summary: A broker cannot copy the segments that it lacks.
          runbook: docs/operate/alerts.md#repairstalled

      - alert: EastGuardCompactionFailing
        expr: eastguard_compactions_failing > 0
        labels: { severity: warning }
        annotations:
          summary: A compaction job has failed and needs an operator.
          runbook: docs/operate/alerts.md#compactionfailing

      - alert: EastGuardCompactionOverdue
        expr: eastguard_compaction_delay_seconds > 0
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: A topic has missed its max_compaction_lag_ms.
          runbook: docs/operate/alerts.md#compactionoverdue

      - alert: EastGuardSchedulesLate
        expr: eastguard_schedule_lateness_seconds >= 60 or eastguard_schedule_loading_seconds >= 600
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: A scheduled record is a minute late, or a schedule log has been loading for 10 minutes.
          runbook: docs/operate/alerts.md#scheduleslate

      - alert: EastGuardSchedulesFilling
        expr: eastguard_schedule_memory_ratio >= 0.8
        labels: { severity: warning }
        annotations:
          summary: Scheduled records take 80% of their memory budget on a broker.
          runbook: docs/operate/alerts.md#schedulesfilling

      - alert: EastGuardObjectStoreFailing
        expr: eastguard_object_store_failing_seconds >= 300
        labels: { severity: warning }
        annotations:
          summary: Work on the object store has been failing for five minutes.
          runbook: docs/operate/alerts.md#objectstorefailing

      - alert: EastGuardObjectDamaged
        expr: eastguard_object_store_damaged_segments > 0
        labels: { severity: critical }
        annotations:
          summary: An object in the object store cannot be read.
          runbook: docs/operate/alerts.md#objectdamaged

      - alert: EastGuardUploadLagging
        expr: eastguard_object_store_upload_lag_seconds >= 3600
        labels: { severity: warning }
        annotations:
          summary: A sealed segment has waited an hour for its upload.
          runbook: docs/operate/alerts.md#uploadlagging

      - alert: EastGuardBackupFailing
        expr: eastguard_object_store_backup_failing_seconds >= 300
        labels: { severity: warning }
        annotations:
          summary: Scheduled backups have been failing for five minutes.
          runbook: docs/operate/alerts.md#backupfailing

      - alert: EastGuardTransactionStalled
        expr: eastguard_transaction_stalled_partitions > 0
        labels: { severity: critical }
        annotations:
          summary: An open transaction is holding back the readers of a partition.
          runbook: docs/operate/alerts.md#transactionstalled

      - alert: EastGuardDeduplicationFilling
        expr: eastguard_deduplication_fill_ratio >= 0.7 or eastguard_deduplication_memory_ratio >= 0.7
        labels: { severity: warning }
        annotations:
          summary: A range or broker is running out of room for deduplication ids.
          runbook: docs/operate/alerts.md#deduplicationfilling

      - alert: EastGuardDamageRepaired
        expr: increase(eastguard_scrub_repaired_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: The scrub repaired damage; the disk may be failing.
          runbook: docs/operate/alerts.md#damagerepaired

      - alert: EastGuardLagGrowing
        expr: |
          eastguard_group_unfinished_records >= 1000
          and avg_over_time(eastguard_group_unfinished_records[1m]) > avg_over_time(eastguard_group_unfinished_records[1m] offset 1m)
          and avg_over_time(eastguard_group_unfinished_records[1m] offset 1m) > avg_over_time(eastguard_group_unfinished_records[1m] offset 2m)
          and avg_over_time(eastguard_group_unfinished_records[1m] offset 2m) > avg_over_time(eastguard_group_unfinished_records[1m] offset 3m)
          and avg_over_time(eastguard_group_unfinished_records[1m] offset 3m) > avg_over_time(eastguard_group_unfinished_records[1m] offset 4m)
          and avg_over_time(eastguard_group_unfinished_records[1m] offset 4m) > avg_over_time(eastguard_group_unfinished_records[1m] offset 5m)
        labels: { severity: warning }
        annotations:
          summary: The lag of a group has grown for 5 minutes in a row.
          runbook: docs/operate/alerts.md#laggrowing

      - alert: EastGuardRecordsMissed
        expr: eastguard_group_missed_records > 0
        labels: { severity: warning }
        annotations:
          summary: Records were removed before an active group read them.
          runbook: docs/operate/alerts.md#recordsmissed

      - alert: EastGuardGroupsEvicted
        expr: eastguard_groups_evicted > 0
        labels: { severity: warning }
        annotations:
          summary: The offsets of idle groups were deleted to make room.
          runbook: docs/operate/alerts.md#groupsevicted

      - alert: EastGuardRecordUnfinished
        expr: eastguard_group_oldest_unfinished_seconds >= 3600
        labels: { severity: warning }
        annotations:
          summary: A group has not finished a record that is over an hour old.
          runbook: docs/operate/alerts.md#recordunfinished

      - alert: EastGuardCertificateExpiring
        expr: |
          eastguard_tls_certificate_expiry_timestamp_seconds > time()
          and eastguard_tls_certificate_expiry_timestamp_seconds < time() + 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: A listener's certificate expires within 14 days.
          runbook: docs/operate/alerts.md#certificateexpiring

      - alert: EastGuardCertificateExpired
        expr: eastguard_tls_certificate_expiry_timestamp_seconds <= time()
        labels: { severity: critical }
        annotations:
          summary: A listener's certificate has expired.
          runbook: docs/operate/alerts.md#certificateexpired

      - alert: EastGuardCertificateReloadFailing
        expr: eastguard_tls_reload_failing == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A listener's new TLS files are unusable, so it keeps the previous ones.
          runbook: docs/operate/alerts.md#certificatereloadfailing

      - alert: EastGuardOidcRefreshFailing
        expr: eastguard_oidc_refresh_failing == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A broker has been unable to refresh the token issuer's keys for 10 minutes.
          runbook: docs/operate/alerts.md#oidcrefreshfailing

      - alert: EastGuardUpgradeUnfinished
        expr: max by (job) (eastguard_feature_level) < max by (job) (eastguard_feature_level_supported)
        for: 3d
        labels: { severity: warning }
        annotations:
          summary: The cluster has been below the feature level of its newest broker for 3 days.
          runbook: docs/operate/alerts.md#upgradeunfinished
