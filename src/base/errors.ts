// The error catalogue. `number` is sent in the native protocol and never changes meaning.
// `retriable` means that the same request may succeed later. docs/reference/errors.md is generated
// from this file.

export interface ErrorKind {
  readonly number: number
  readonly retriable: boolean
  readonly meaning: string
  /** How the user can resolve the error. */
  readonly hint: string
}

export const ERRORS = {
  // The connection and its frames.
  FRAME_TOO_LARGE: {
    number: 1,
    retriable: false,
    meaning: 'the frame exceeds the size limit of the broker',
    hint: 'send smaller batches, or raise max_frame_bytes',
  },
  MALFORMED_REQUEST: {
    number: 2,
    retriable: false,
    meaning: 'a request could not be decoded',
    hint: 'check the client against the protocol reference',
  },
  UNSUPPORTED_VERSION: {
    number: 3,
    retriable: false,
    meaning:
      "the client and the broker have no protocol version in common, or the cluster's feature level is too low for the request",
    hint: 'upgrade the older side',
  },
  UNKNOWN_OPERATION: {
    number: 4,
    retriable: false,
    meaning: 'the broker does not know this operation',
    hint: 'upgrade the broker to use this operation',
  },
  HELLO_REQUIRED: {
    number: 5,
    retriable: false,
    meaning: 'the first request of a connection must be a hello',
    hint: 'send a hello first',
  },
  CLUSTER_MISMATCH: {
    number: 6,
    retriable: false,
    meaning: 'the broker belongs to another cluster',
    hint: 'check the addresses that you connect to',
  },
  TOO_MANY_REQUESTS: {
    number: 7,
    retriable: true,
    meaning: 'too many requests are in flight on one connection',
    hint: 'wait for responses before sending more requests',
  },

  // Authentication and authorisation.
  AUTHENTICATION_REQUIRED: {
    number: 8,
    retriable: false,
    meaning: 'the broker requires a login',
    hint: 'set EASTGUARD_USER and EASTGUARD_PASSWORD, or the credentials option of the SDK',
  },
  AUTHENTICATION_FAILED: {
    number: 9,
    retriable: false,
    meaning: 'the credentials are wrong, expired or revoked',
    hint: 'check the user name and password, or create a new token',
  },
  NOT_AUTHORIZED: {
    number: 10,
    retriable: false,
    meaning: 'no grant allows this operation',
    hint: 'an administrator can add the grant with eg-cli grant; can-i explains the decision',
  },
  LOGIN_THROTTLED: {
    number: 11,
    retriable: false,
    meaning: 'too many logins from this address have failed',
    hint: 'correct the credentials and wait a few seconds',
  },
  CONNECTION_QUOTA: {
    number: 12,
    retriable: true,
    meaning: 'the user has reached its connection limit on this broker',
    hint: 'close unused clients, or raise the limit with set-quota',
  },
  AUTH_DISABLED: {
    number: 13,
    retriable: false,
    meaning: 'authentication is off on this broker',
    hint: 'connect without credentials, or set auth on the brokers',
  },
  UNKNOWN_USER: {
    number: 14,
    retriable: false,
    meaning: 'the user does not exist',
    hint: 'list-users shows the users, and create-user adds one',
  },
  USER_EXISTS: {
    number: 15,
    retriable: false,
    meaning: 'a user of this name exists',
    hint: 'use another name, or set-password to change its password',
  },
  // Topics.
  TOPIC_EXISTS: {
    number: 20,
    retriable: false,
    meaning: 'a topic with this name already exists',
    hint: 'use another name, or --if-not-exists to accept the existing topic',
  },
  UNKNOWN_TOPIC: {
    number: 21,
    retriable: false,
    meaning: 'no topic has this name or id',
    hint: 'check the name; if the topic is new, create it first',
  },
  INVALID_TOPIC_NAME: {
    number: 22,
    retriable: false,
    meaning: 'the topic name is invalid',
    hint: 'use 1 to 249 characters from A-Z a-z 0-9 . _ - (the names "." and ".." are reserved)',
  },
  INVALID_POLICY: {
    number: 23,
    retriable: false,
    meaning: 'the topic policy is invalid',
    hint: 'see docs/reference/topics.md for the bounds',
  },
  NOT_ENOUGH_BROKERS: {
    number: 24,
    retriable: false,
    meaning: 'the replication factor exceeds the number of brokers',
    hint: 'ask for fewer replicas, or start more brokers',
  },
  UNKNOWN_PARTITION: {
    number: 25,
    retriable: false,
    meaning: 'the topic has no such partition',
    hint: 'partitions are numbered from 0; describe-topic shows how many',
  },
  TOPIC_PROTECTED: {
    number: 26,
    retriable: false,
    meaning: 'system topics, and topics with protection=enabled, cannot be changed this way',
    hint: 'check that you have named the right topic',
  },
  TOPIC_DELETED: {
    number: 33,
    retriable: false,
    meaning: 'a deleted topic of this name is kept until the undo window ends',
    hint: 'undo or purge its deletion, or use another name',
  },
  NO_PENDING_REMOVAL: {
    number: 34,
    retriable: false,
    meaning: 'the topic has no deletion or change of policy that can be undone or purged',
    hint: "check the name with 'eg-cli list-removals'; after a purge or a deadline, restore a backup",
  },
  METADATA_CONFLICT: {
    number: 27,
    retriable: true,
    meaning: 'the metadata was changed concurrently',
    hint: 'refresh the metadata and retry',
  },
  RANGE_FIXED: {
    number: 28,
    retriable: false,
    meaning: 'the range cannot be split or merged as requested',
    hint: 'the topic must be in auto mode; split at a partition inside a range, or merge two adjacent ranges',
  },
  METADATA_UNAVAILABLE: {
    number: 29,
    retriable: true,
    meaning: 'a metadata shard is unreachable or has no quorum',
    hint: 'check that a majority of the brokers are running and can reach each other, then retry; if their disks are gone for good, see docs/operate/disaster.md#recover-from-a-lost-majority',
  },
  UNKNOWN_BROKER: {
    number: 30,
    retriable: false,
    meaning: 'there is no such broker in the cluster',
    hint: 'describe-cluster lists the brokers',
  },
  END_NOT_FORCED: {
    number: 31,
    retriable: false,
    meaning: 'the segment does not need force-end, or cannot end at the requested entry',
    hint: 'describe-cluster lists unwritable ranges; force-end applies only to those that cannot recover automatically',
  },
  RECOVERY_REFUSED: {
    number: 32,
    retriable: false,
    meaning:
      'a broker that was named as lost is running, another does not answer, or none has shard 0',
    hint: 'see docs/operate/disaster.md#recover-from-a-lost-majority',
  },
  // Writing.
  BATCH_TOO_LARGE: {
    number: 40,
    retriable: false,
    meaning: "a batch is larger than the topic's max_message_bytes",
    hint: 'send smaller batches, or alter the topic',
  },
  CORRUPT_BATCH: {
    number: 41,
    retriable: false,
    meaning: 'a batch does not match its checksum, its length or its record count',
    hint: 'the bytes were damaged or the client is at fault',
  },
  UNSUPPORTED_BATCH: {
    number: 42,
    retriable: false,
    meaning: 'the batch uses an unsupported format, codec or attribute',
    hint: 'send record batches v2 with a known codec; a transactional one needs a transactional id',
  },
  KEY_REQUIRED: {
    number: 53,
    retriable: false,
    meaning: 'a record for a compacted topic has no key',
    hint: 'give every record a key',
  },
  INVALID_TIMESTAMP: {
    number: 58,
    retriable: false,
    meaning: "a record's timestamp is outside the topic's bounds",
    hint: "check the producer's clock, or alter the topic's timestamp_before_max_ms or timestamp_after_max_ms",
  },
  NOT_ENOUGH_REPLICAS: {
    number: 43,
    retriable: true,
    meaning: 'fewer replicas are in sync than min_insync_replicas',
    hint: 'wait for brokers to return',
  },
  STORAGE_FULL: {
    number: 44,
    retriable: true,
    meaning: "the broker's disk is full",
    hint: 'free space; writing resumes by itself',
  },
  DUPLICATE_SEQUENCE: {
    number: 45,
    retriable: false,
    meaning: 'the batch is a duplicate, and its original offset is no longer known',
    hint: 'the batch is already stored; do not resend it',
  },
  OUT_OF_ORDER_SEQUENCE: {
    number: 46,
    retriable: false,
    meaning: "there is a gap in the producer's sequence numbers",
    hint: 'the producer must begin a new epoch',
  },
  UNKNOWN_PRODUCER_ID: {
    number: 47,
    retriable: false,
    meaning: 'the producer id has expired',
    hint: 'the producer must begin a new epoch',
  },
  PRODUCER_FENCED: {
    number: 48,
    retriable: false,
    meaning: 'a newer epoch of this producer id exists',
    hint: 'only one producer may use an id',
  },
  INVALID_ACKS: {
    number: 49,
    retriable: false,
    meaning: 'the acks value is invalid',
    hint: 'use 0, 1 or all',
  },
  IDEMPOTENCE_REQUIRED: {
    number: 55,
    retriable: false,
    meaning: 'the topic accepts only idempotent writes with acks all',
    hint: 'turn on idempotence and acks all in the producer',
  },
  PARTIAL_DUPLICATE: {
    number: 56,
    retriable: false,
    meaning: 'the first records of a pipeline batch are already stored',
    hint: 'split the batch and send the parts in order',
  },
  DUPLICATE_IDS: {
    number: 36,
    retriable: false,
    meaning: 'some records of the batch have deduplication ids that the partition already has',
    hint: 'send the other records again, before any later batch',
  },
  DEDUPLICATION_DISABLED: {
    number: 37,
    retriable: false,
    meaning: 'the record has a deduplication id, but its topic has no deduplication window',
    hint: 'set a window, as in: eg-cli alter-topic TOPIC --config deduplication_window_ms=1d',
  },
  PARTIALLY_STORED: {
    number: 59,
    retriable: false,
    meaning: 'an HTTP write stored only some of its records',
    hint: 'do not send the stored records again; each other result has its own error and hint',
  },
  DEDUPLICATION_FULL: {
    number: 38,
    retriable: false,
    meaning:
      "the partition's range, or a broker that holds it, has no room for more deduplication ids until some expire",
    hint: 'send the record again once there is room; see docs/operate/alerts.md#deduplicationfilling',
  },
  DEDUPLICATION_CONFLICT: {
    number: 39,
    retriable: false,
    meaning:
      'an earlier record has the same deduplication id and key but another value, or an Idempotency-Key was used for another request',
    hint: 'give a new record a new id, and repeat a record with exactly the same value',
  },
  TOO_MANY_SOURCES: {
    number: 57,
    retriable: false,
    meaning: 'the partition has no room for the position of another pipeline input partition',
    hint: 'use a new output topic, with fewer partitions or fewer pipelines',
  },
  // Reading.
  OFFSET_OUT_OF_RANGE: {
    number: 60,
    retriable: false,
    meaning: 'the offset is before the start or past the end',
    hint: 'start from earliest, latest or a timestamp',
  },
  DAMAGED: {
    number: 61,
    retriable: false,
    meaning: 'the requested data is damaged on disk or in the object store',
    hint: 'see the broker log and docs/operate/disaster.md#damaged-files',
  },
  RECORDS_LOST: {
    number: 62,
    retriable: false,
    meaning: 'the records at this offset were lost, and an operator accepted the loss',
    hint: 'resume from the offset given in the message',
  },
  NOT_REPLICA: {
    number: 63,
    retriable: true,
    meaning: 'this broker has no replica of the data, or has lost contact with the leader',
    hint: 'read from one of the brokers listed in the error',
  },
  // Availability and time.
  NOT_READY: {
    number: 80,
    retriable: true,
    meaning:
      'the broker is starting or stopping, or cannot reach the data or its object store for now',
    hint: 'retry in a moment',
  },
  NOT_LEADER: {
    number: 81,
    retriable: true,
    meaning: 'this broker is not the leader',
    hint: 'send the request to the current leader',
  },
  TIMEOUT: {
    number: 82,
    retriable: true,
    meaning: 'the request timed out',
    hint: 'retry, or allow more time',
  },
  BROKER_STOPPED: {
    number: 83,
    retriable: true,
    meaning: 'the broker stopped',
    hint: 'retry after the broker restarts',
  },
  INTERNAL: {
    number: 84,
    retriable: false,
    meaning: 'an internal error occurred in the broker',
    hint: 'please report this with the broker log',
  },
  // Committed offsets.
  INVALID_GROUP_NAME: {
    number: 70,
    retriable: false,
    meaning: 'the group name is not allowed',
    hint: 'use 1 to 512 characters, without control characters',
  },
  UNKNOWN_GROUP: {
    number: 71,
    retriable: false,
    meaning: 'the group does not exist',
    hint: 'check the name with list-groups',
  },
  GROUP_ACTIVE: {
    number: 72,
    retriable: false,
    meaning: 'the group is in use',
    hint: 'stop its consumers and wait for their sessions to expire',
  },
  STALE_EPOCH: {
    number: 73,
    retriable: false,
    meaning: 'a newer owner or a reset has fenced this group member',
    hint: 'the current owner resumes from the last committed offset',
  },
  PARTITION_NOT_OWNED: {
    number: 74,
    retriable: false,
    meaning: 'the member does not own the partition',
    hint: 'commit only assigned partitions',
  },
  OFFSETS_TOO_LARGE: {
    number: 75,
    retriable: false,
    meaning: "the group's offsets or metadata exceed a size limit",
    hint: 'commit less metadata, or delete unused groups',
  },
  RECORD_NOT_WAITING: {
    number: 76,
    retriable: false,
    meaning: 'the group has no waiting record at that offset',
    hint: 'the record may have finished; describe-group lists the waiting records',
  },
  TOO_MANY_RECORD_REQUESTS: {
    number: 77,
    retriable: false,
    meaning: 'too many requests to retry or give up records have not been applied yet',
    hint: "start the group's consumers, which apply the requests, and try again",
  },
  // Raised by the client.
  CONNECTION_FAILED: {
    number: 100,
    retriable: true,
    meaning: 'no connection to the broker',
    hint: 'check that the broker is running and that the address is correct',
  },
  CONNECTION_LOST: {
    number: 101,
    retriable: true,
    meaning: 'the connection was lost before the response arrived',
    hint: 'retry',
  },
  ABORTED: { number: 102, retriable: false, meaning: 'the caller aborted', hint: '' },
  CLOSED: {
    number: 103,
    retriable: false,
    meaning: 'the client, producer or consumer is closed',
    hint: 'create a new client, producer or consumer',
  },
  INVALID_ARGUMENT: {
    number: 104,
    retriable: false,
    meaning: 'an argument is invalid',
    hint: '',
  },
  RECORD_TOO_LARGE: {
    number: 105,
    retriable: false,
    meaning:
      "the record exceeds the maximum batch size, or the topic's limit for a decompressed record",
    hint: 'make it smaller, or raise maxBatchBytes and max_message_bytes, or max_decompressed_record_bytes',
  },
  DECODE_FAILED: {
    number: 106,
    retriable: false,
    meaning: 'bytes could not be decoded',
    hint: 'the data is corrupt, or its codec is unavailable',
  },
  BUFFER_FULL: {
    number: 107,
    retriable: true,
    meaning: "too many records are waiting for space in the producer's buffer",
    hint: 'await send() more often, or raise bufferBytes',
  },
  HANDLER_CRASHED: {
    number: 108,
    retriable: false,
    meaning: 'the process has ended three times while a handler of run() had only this record',
    hint: 'fix the handler, run eg-cli give-up-record, or set deadLetterTopic or onFailure to move past such records',
  },
  RECORD_GIVEN_UP: {
    number: 109,
    retriable: false,
    meaning: 'an operator has given up a record that was waiting for a retry',
    hint: 'send the record again if it is still needed',
  },
  // Consumer group membership.
  UNKNOWN_MEMBER: {
    number: 87,
    retriable: false,
    meaning: 'the member has left its group or was evicted',
    hint: 'join the group again; the SDK does so automatically',
  },
  GROUP_FULL: {
    number: 88,
    retriable: false,
    meaning: 'the group has reached its limit of members, topics or partitions',
    hint: 'use fewer consumers, or divide the topics among several groups',
  },
  INSTANCE_FENCED: {
    number: 89,
    retriable: false,
    meaning: 'a newer consumer joined the group with the same instance id',
    hint: 'give each running consumer its own instanceId',
  },

  // Transactions.
  CONCURRENT_TRANSACTIONS: {
    number: 90,
    retriable: true,
    meaning:
      "the producer's previous transaction is still being ended, or its state is unavailable",
    hint: 'try again; the SDK does so automatically',
  },
  INVALID_TRANSACTION_STATE: {
    number: 91,
    retriable: false,
    meaning: 'the request does not belong to an open transaction',
    hint: 'abort the transaction and start another',
  },
  UNKNOWN_TRANSACTIONAL_ID: {
    number: 92,
    retriable: false,
    meaning: 'the transactional id has expired, was never used, or has another producer id',
    hint: 'list-transactions --all shows the ids; a producer must initialise its id again',
  },
  INVALID_TRANSACTION_TIMEOUT: {
    number: 93,
    retriable: false,
    meaning: 'the transaction time-out is not between 1 ms and transaction_max_timeout_ms',
    hint: 'lower the time-out, or raise transaction_max_timeout_ms on all brokers',
  },
  TRANSACTION_ABORTED: {
    number: 94,
    retriable: false,
    meaning:
      'the transaction was aborted by its time-out, by abort-transaction, or because its consumer lost a partition',
    hint: 'run it again; if it needs more time, raise transactionTimeoutMs',
  },
  TRANSACTION_LIMIT: {
    number: 95,
    retriable: false,
    meaning:
      'there are too many transactional ids, open transactions or partitions in a transaction',
    hint: 'reuse transactional ids, lower transactional_id_expiry_ms, or use smaller transactions',
  },
  TRANSACTIONS_DISABLED: {
    number: 96,
    retriable: false,
    meaning: "the topic's policy refuses transactional writes",
    hint: "write without a transaction, or set the topic's policy key transactions to enabled",
  },

  // The object store and backups.
  OBJECT_STORE_UNAVAILABLE: {
    number: 130,
    retriable: true,
    meaning: 'the object store cannot be reached or has refused a request',
    hint: 'check the store and its credentials: see docs/operate/object-storage.md',
  },
  OBJECT_STORE_MISCONFIGURED: {
    number: 131,
    retriable: false,
    meaning: "the broker has no object store, or one that is not this cluster's",
    hint: 'give every broker the same object_store_url, which no other cluster uses',
  },
  UNKNOWN_BACKUP: {
    number: 132,
    retriable: false,
    meaning: 'there is no such backup, or no such running backup or restore',
    hint: 'list the backups with eg-cli list-backups, and --from for those of another cluster',
  },
  BACKUP_IN_USE: {
    number: 135,
    retriable: false,
    meaning: 'a restore is reading the backup',
    hint: 'wait for the restore to end, or stop it',
  },
  BACKUP_INCONSISTENT: {
    number: 136,
    retriable: false,
    meaning: 'the backup is stored, but can have parts of transactions',
    hint: 'it is restored only by its id; take another when eg-cli health reports no alerts',
  },

  // A program that cannot start or continue.
  INVALID_CONFIG: {
    number: 120,
    retriable: false,
    meaning: 'the configuration is not valid',
    hint: 'see docs/reference/config.md',
  },
  DATA_DIR_IN_USE: {
    number: 121,
    retriable: false,
    meaning: 'another process uses this data directory',
    hint: 'stop it, or use another data_dir',
  },
  DATA_DIR_UNUSABLE: {
    number: 122,
    retriable: false,
    meaning: 'the data directory cannot be used',
    hint: 'check path, owner and mount',
  },
  DATA_DIR_NEWER: {
    number: 123,
    retriable: false,
    meaning: 'the data directory was written by a newer version',
    hint: 'start that version, or use another data_dir',
  },
  DATA_DIR_MISMATCH: {
    number: 124,
    retriable: false,
    meaning: 'the data directory is inconsistent, or is an outdated copy',
    hint: 'keep this directory, which may hold the only copy of some records. Restore a whole data directory beside it, or start a new broker on another one',
  },
  DISK_FAILED: {
    number: 125,
    retriable: false,
    meaning: 'the disk failed',
    hint: 'check the disk; the broker stops to protect its data',
  },
  ADDON_MISSING: {
    number: 126,
    retriable: false,
    meaning: 'a native addon is not installed, or was built for another platform',
    hint: 'install the package that the message names, with optional dependencies, and restart; see docs/reference/sdk.md#bundles-and-native-addons',
  },

  // Scheduled delivery.
  INVALID_SCHEDULE: {
    number: 140,
    retriable: false,
    meaning: 'the record cannot be scheduled as it asks, or was sent to the topic itself',
    hint: 'correct the record; see docs/reference/schedules.md',
  },
  SCHEDULES_FULL: {
    number: 141,
    retriable: false,
    meaning:
      'the topic, or a broker that holds its schedule log, has no room for more scheduled records',
    hint: 'cancel some, or use another topic; see docs/operate/alerts.md#schedulesfilling',
  },

  // Previews.
  PREVIEW_OUTDATED: {
    number: 150,
    retriable: false,
    meaning: 'a confirmed change would now drop something that its preview did not show',
    hint: 'preview the change again',
  },
} as const

export type ErrorCode = keyof typeof ERRORS

export interface ErrorOptions {
  readonly cause?: unknown
  /** Overrides the catalogue's hint with a more specific one. */
  readonly hint?: string
  /** Overrides the catalogue's value, for an unknown error code from a newer peer. */
  readonly retriable?: boolean
  /** Machine-readable context, such as a redirect address. Must be small and plain JSON. */
  readonly detail?: Readonly<Record<string, unknown>>
}

/** An operational error. `code` is stable; the wording of `message` may change. */
export class EastGuardError extends Error {
  override readonly name: string = 'EastGuardError'
  readonly code: ErrorCode
  readonly retriable: boolean
  readonly hint: string
  readonly detail: Readonly<Record<string, unknown>>

  constructor(code: ErrorCode, message: string, options: ErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    const known = KINDS[code]
    this.code = code
    this.retriable = options.retriable ?? known.retriable
    this.hint = options.hint ?? known.hint
    this.detail = options.detail ?? {}
  }
}

/** The message of any thrown value. */
export function messageOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown)
}

const KINDS: Readonly<Record<ErrorCode, ErrorKind>> = ERRORS

const CODE_BY_NUMBER: ReadonlyMap<number, ErrorCode> = new Map(
  (Object.keys(ERRORS) as ErrorCode[]).map((code) => [ERRORS[code].number, code]),
)

/** The code for a number from the wire; INTERNAL for one that a newer peer may have added. */
export function errorCodeOf(number: number): ErrorCode {
  return CODE_BY_NUMBER.get(number) ?? 'INTERNAL'
}
