// The durations of schema lookups, and of the child process that decodes records.

import { assert } from '../../base/assert.ts'

// The decoder process

/** How long the process may take to start, which allows for a busy machine. */
export const DECODER_START_TIMEOUT_MS = 15_000
/** An idle process is ended after this long, to free its memory. */
export const DECODER_IDLE_MS = 30_000
/** The process is killed if decoding one value or compiling one schema takes this long. */
export const DECODER_JOB_TIMEOUT_MS = 3000
/**
 * The process starts no further value of a batch after this long, so that other callers get their
 * turn.
 */
export const DECODER_BATCH_MS = 250
/**
 * The process itself ends a job that hangs for this long, because the parent, which would have
 * killed it, has died.
 */
export const DECODER_ORPHAN_TIMEOUT_MS: number = 3 * DECODER_JOB_TIMEOUT_MS
/** How long a caller waits for its turn. */
export const DECODER_TURN_WAIT_MS_MAX = 10_000
assert(
  DECODER_BATCH_MS + DECODER_JOB_TIMEOUT_MS < DECODER_TURN_WAIT_MS_MAX,
  'one value that hangs the decoder does not fail the next caller',
)

// The registry

/** The time-out of one request to the registry. */
export const REGISTRY_REQUEST_TIMEOUT_MS = 5000
/** The lookup of a schema requests no further reference after this long. */
export const SCHEMA_REFERENCES_MS = 15_000
/** A call to decode records starts no further lookup after this long. */
export const SCHEMA_LOOKUPS_MS = 2000
/** How long a schema is cached. An id changes its meaning only if the registry is set up anew. */
export const SCHEMA_TTL_MS: number = 10 * 60_000
/** A failed lookup is cached for less time, because the schema may be registered soon. */
export const SCHEMA_MISS_TTL_MS = 30_000
/**
 * After a burst, one unknown id is looked up per interval, so that arbitrary bytes cannot flood the
 * registry.
 */
export const SCHEMA_MISS_INTERVAL_MS = 1000
/** A registry that has failed is not asked again for this long. */
export const REGISTRY_OUTAGE_MS = 5000
