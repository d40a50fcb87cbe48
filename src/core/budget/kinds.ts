// The kinds of background work, and the rate that each is guaranteed. The same numbers are the
// weights by which the kinds divide a budget that is larger than their sum.

import { MIB } from '../../model/topic/policy.ts'

export const WORK_KINDS = [
  'repair',
  'repair_source',
  'flush',
  'catch_up',
  'digest',
  'upload',
  'upload_check',
  'download',
  'restore',
  'compaction',
  'compaction_replica',
  'scrub',
  'object_scrub',
  'schedules',
] as const
export type WorkKind = (typeof WORK_KINDS)[number]

export const GUARANTEED_BYTES_PER_SECOND: Readonly<Record<WorkKind, number>> = {
  repair: 16 * MIB,
  repair_source: 16 * MIB,
  flush: 8 * MIB,
  catch_up: 8 * MIB,
  digest: 8 * MIB,
  upload: 8 * MIB,
  upload_check: 8 * MIB,
  download: 8 * MIB,
  restore: 8 * MIB,
  compaction: 4 * MIB,
  compaction_replica: 8 * MIB,
  scrub: 2 * MIB,
  object_scrub: 2 * MIB,
  schedules: 16 * MIB,
}

/** Work that must keep up with the producers is also guaranteed a multiple of their rate. */
export const APPEND_RATE_FACTORS: Readonly<Partial<Record<WorkKind, number>>> = {
  flush: 2,
  upload: 1,
  upload_check: 1,
  schedules: 1,
}

/** Bytes per second. An absent kind has no cap. A cap takes precedence over the guarantee. */
export type WorkCaps = { readonly [Kind in WorkKind]?: number | undefined }
