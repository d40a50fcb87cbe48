// The objects of a backup, below backups/<id>/:
//
//   <n>.topics      a metadata snapshot of some topics, each cut off after its uploaded segments
//   <n>.pins        the upload directories that those topics need
//   <n>.positions   the positions of the pipelines that write to them, if the backup is consistent
//   <n>.groups      committed offsets
//   <n>.progress    the progress of `run`, if any
//   group-configs   the configs of groups, if any
//   users           a metadata snapshot of the users
//   verified        the uploads that were read back, with the time of their newest object
//   <crc>.job       the token and the warnings of its job (backup/rivals.ts). No restore reads it
//   manifest        JSON that names the others. It is written last, and makes the backup exist
//
// Each begins with the line "eastguard-backup <format> <CRC32C of the rest>". The format is 2 for the
// manifest, whose format 1 is read too, and 1 for the others.

import * as z from 'zod'
import { concatBytes, fromUtf8, toHex, utf8 } from '../../../base/bytes.ts'
import { crc32c } from '../../../base/checksum.ts'
import { Truncated } from '../../../base/cursor.ts'
import { EastGuardError } from '../../../base/errors.ts'
import * as s from '../../../base/schema.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../core/metadata/snapshot.ts'
import type { MetadataState } from '../../../core/metadata/types.ts'
import { GROUP_CONFIGS, type NamedGroupConfig } from '../../../model/group/config.ts'
import { RESET_REQUEST } from '../../../model/group/offsets.ts'
import { PROGRESS_PAGE, type ProgressPage } from '../../../model/group/progress-messages.ts'
import { ObjectStoreError } from '../../../ports/object-store.ts'
import type { Random } from '../../../ports/random.ts'
import {
  damagedObject,
  getAfterFailure,
  isNotFound,
  type ObjectReader,
} from '../../../storage/remote/remote-segment.ts'
import { JSON_TOPIC_ID } from '../../rpc/json.ts'
import { decodeBody, encodeBody } from '../../rpc/method.ts'

export const BACKUPS_DIR = 'backups/'
export const BACKUP_ID = /^\d{8}T\d{6}Z-[0-9a-f]{6}$/
const FORMAT = 1
const FORMAT_WITH_CUT = 2
const FIRST_LINE = /^eastguard-backup (\d+) ([0-9a-f]{8})\n/
const FIRST_LINE_BYTES_MAX = 40

export const GAP = z.object({
  topic: z.string(),
  partition: z.int(),
  from: z.number(),
  to: z.number(),
})

const MANIFEST_FIELDS = z.object({
  id: z.string(),
  clusterId: z.string(),
  startedAtMs: z.number(),
  finishedAtMs: z.number(),
  scheduled: z.boolean(),
  /** A topic can be in several pages. Only the one named here counts. */
  topics: z.array(
    z.object({ name: z.string(), topicId: JSON_TOPIC_ID, page: z.int(), bytes: z.number() }),
  ),
  /** Whether all topics and offsets are of one moment. Absent in format 1. */
  isConsistent: z.boolean().default(false),
  /** The records that could not be backed up. */
  gaps: z.array(GAP).readonly().default([]),
  groups: z.int(),
  groupPages: z.int(),
  progressPages: z.int().optional(),
  hasGroupConfigs: z.boolean().optional(),
  users: z.int(),
})
export type Manifest = z.infer<typeof MANIFEST_FIELDS>

/**
 * This mark is stored in place of the manifest, so that an abandoned backup can never be completed.
 */
export const ABANDONED = 'abandoned'

export interface BackupObject<T> {
  readonly name: string
  /** Default: 1. */
  readonly format?: number
  encode(value: T): Uint8Array
  /** Throws Truncated. */
  decode(bytes: Uint8Array): T
}

export function jsonObject<T>(name: string, shape: z.ZodType<T>): BackupObject<T> {
  return {
    name,
    encode: (value) => utf8(`${JSON.stringify(value)}\n`),
    decode(bytes) {
      try {
        return shape.parse(JSON.parse(fromUtf8(bytes)))
      } catch (cause) {
        throw new Truncated('its JSON is not as expected', { cause })
      }
    },
  }
}

function snapshotObject(name: string): BackupObject<MetadataState> {
  return { name, encode: encodeSnapshot, decode: decodeSnapshot }
}

const GROUPS = s.list(s.struct(RESET_REQUEST))

export const MANIFEST: BackupObject<Manifest | typeof ABANDONED> = {
  ...jsonObject('manifest', z.union([MANIFEST_FIELDS, z.literal(ABANDONED)])),
  format: FORMAT_WITH_CUT,
}
export const VERIFIED: BackupObject<[string, number][]> = jsonObject(
  'verified',
  z.array(z.tuple([z.string(), z.number()])),
)
export const USERS: BackupObject<MetadataState> = snapshotObject('users')
export const SAVED_GROUP_CONFIGS: BackupObject<readonly NamedGroupConfig[]> = {
  name: 'group-configs',
  encode: (configs) => encodeBody(GROUP_CONFIGS, configs),
  decode: (bytes) => decodeBody(GROUP_CONFIGS, bytes),
}

const JOB_RECORD = z.object({ token: z.string(), warnings: z.array(z.string()).readonly() })

/** Its name has the token's checksum, so that one listing finds the backups of a token. */
export function jobRecord(token: string): BackupObject<z.infer<typeof JOB_RECORD>> {
  return jsonObject(`${crc32c(utf8(token)).toString(16)}.job`, JOB_RECORD)
}

export function topicsPage(page: number): BackupObject<MetadataState> {
  return snapshotObject(`${page}.topics`)
}

export function pinsPage(page: number): BackupObject<string[]> {
  return jsonObject(`${page}.pins`, z.array(z.string()))
}

/** The last output that a pipeline's source has stored in a partition. */
export const PIPELINE_POSITION = z.object({
  partition: z.int(),
  source: z.string(),
  offset: z.number(),
  index: z.int(),
})
export type PipelinePosition = z.infer<typeof PIPELINE_POSITION>
const POSITIONS = z.array(
  z.object({ topicId: JSON_TOPIC_ID, positions: z.array(PIPELINE_POSITION).readonly() }),
)

export function positionsPage(page: number): BackupObject<z.infer<typeof POSITIONS>> {
  return jsonObject(`${page}.positions`, POSITIONS)
}

export function groupsPage(page: number): BackupObject<s.ValueOf<typeof GROUPS>> {
  return {
    name: `${page}.groups`,
    encode: (groups) => encodeBody(GROUPS, groups),
    decode: (bytes) => decodeBody(GROUPS, bytes),
  }
}

export function progressPage(page: number): BackupObject<ProgressPage> {
  return {
    name: `${page}.progress`,
    encode: (groups) => encodeBody(PROGRESS_PAGE, groups),
    decode: (bytes) => decodeBody(PROGRESS_PAGE, bytes),
  }
}

/** Such as 20260101T120000Z-0a1b2c. */
export function newBackupId(timeMs: number, random: Random): string {
  const options = { timeZone: 'UTC', dateStyle: 'short', timeStyle: 'medium' } as const
  // This locale writes the fields in the order of ISO 8601.
  const digits = new Intl.DateTimeFormat('sv-SE', options).format(timeMs).replace(/\D/g, '')
  return `${digits.slice(0, 8)}T${digits.slice(8)}Z-${toHex(random.bytes(3))}`
}

export function backupKey(id: string, { name }: { readonly name: string }): string {
  return `${BACKUPS_DIR}${id}/${name}`
}

export function encodeObject<T>(object: BackupObject<T>, value: T): Uint8Array {
  const body = object.encode(value)
  const crc = crc32c(body).toString(16).padStart(8, '0')
  const format = object.format ?? FORMAT
  return concatBytes([utf8(`eastguard-backup ${format} ${crc}\n`), body])
}

/** Undefined if it does not exist. Rejects with DAMAGED or UNSUPPORTED_VERSION. */
export function findObject<T>(
  store: ObjectReader,
  id: string,
  object: BackupObject<T>,
): Promise<T | undefined> {
  return findObjectAt(store, backupKey(id, object), object)
}

/** Like `findObject`, for an object outside a backup's directory. */
export async function findObjectAt<T>(
  store: ObjectReader,
  key: string,
  object: BackupObject<T>,
): Promise<T | undefined> {
  try {
    const bytes = await store.get(key).catch((error: unknown) => {
      if (!(error instanceof ObjectStoreError) || error.fault !== 'denied') throw error
      return getAfterFailure(store, key, undefined, error)
    })
    const start = String.fromCharCode(...bytes.subarray(0, FIRST_LINE_BYTES_MAX))
    const [line, format, crc = ''] = FIRST_LINE.exec(start) ?? []
    if (line === undefined) throw new Truncated('it is not part of a backup')
    if (Number(format) > FORMAT_WITH_CUT) {
      const message = `the object ${key} has format ${format}, which needs a newer version of EastGuard`
      throw new EastGuardError('UNSUPPORTED_VERSION', message)
    }
    const body = bytes.subarray(line.length)
    if (crc32c(body) !== Number.parseInt(crc, 16))
      throw new Truncated('its checksum does not match')
    return object.decode(body)
  } catch (error) {
    if (isNotFound(error)) return undefined
    throw error instanceof Truncated ? damagedObject(store, key, error.message) : error
  }
}

/**
 * Like `findObject`, for an object that a manifest names. It rejects with DAMAGED if the object is
 * missing.
 */
export async function readObject<T>(
  store: ObjectReader,
  id: string,
  object: BackupObject<T>,
): Promise<T> {
  const value = await findObject(store, id, object)
  if (value !== undefined) return value
  throw damagedObject(store, backupKey(id, object), 'it is missing')
}
