// Each user's share of one partition of a system topic. A group counts towards the user that last
// wrote to it, whom the record names in a header. A record without the header leaves the group with
// its user, if any, and is not limited by a share.
//
// A share is a fraction of the space that the others leave, so no user can fill the partition.
//
// Version 2 of a section follows each group with u32 user: 0 for none, otherwise the user's number
// in order of first appearance. The first appearance is followed by the name as text.

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { type ByteReader, type ByteWriter, Truncated } from '../../base/cursor.ts'
import { type StoredRecord } from '../batch/decode.ts'
import { BASE_FEATURE_LEVEL, FEATURE_LEVEL_2 } from '../cluster/versions.ts'
import { SECTION_BYTES_MAX, SECTION_USERS_BYTES_MAX } from '../segment/state-section.ts'

export const USER_HEADER = 'user'

/** New groups are refused first, which leaves room for a user's running groups to rebalance. */
const NEW_GROUP_SHARE = 1 / 2
const GROWTH_SHARE = 2 / 3
/** From this part of the room for new groups on, idle groups give way. */
const CROWDED_SHARE = 0.9
const GROUP_BYTES_MIN = 48
/** The bytes left beside the groups' user numbers: room for 10,000 names of 24 bytes. */
const NAME_BYTES_MAX = SECTION_USERS_BYTES_MAX - (4 * SECTION_BYTES_MAX) / GROUP_BYTES_MIN

export function userOf(record: StoredRecord | undefined): string | undefined {
  const value = record?.headers.find(({ key }) => key === USER_HEADER)?.value
  return value ? fromUtf8(value) : undefined
}

/** The feature level of each format version of a section with shares. */
export const SHARE_LEVELS: readonly number[] = [BASE_FEATURE_LEVEL, FEATURE_LEVEL_2]

interface Growth {
  readonly group: string
  /** The group's bytes; 0 for a new group. */
  readonly before: number
  readonly after: number
  /** The partition's free bytes before the change. */
  readonly free: number
}

export class Shares {
  /** 0 while no group has a user. */
  hash = 0
  private readonly byGroup = new Map<string, { readonly user: string; bytes: number }>()
  private readonly bytesByUser = new Map<string, number>()
  private nameBytes = 0

  get level(): number {
    return this.byGroup.size === 0 ? BASE_FEATURE_LEVEL : FEATURE_LEVEL_2
  }

  /** The bytes that users add to an encoded section with this many groups. */
  encodedBytes(groups: number): number {
    return this.byGroup.size === 0 ? 0 : 4 * groups + this.nameBytes
  }

  userOf(group: string): string | undefined {
    return this.byGroup.get(group)?.user
  }

  /** Why the user may not make this change. A change that adds no bytes is always allowed. */
  refusal(user: string | undefined, { group, before, after, free }: Growth): string | undefined {
    if (user === undefined || after <= before) return undefined
    const held = (this.bytesByUser.get(user) ?? 0) + (this.userOf(group) === user ? 0 : before)
    const share = Math.floor((free + held) * (before === 0 ? NEW_GROUP_SHARE : GROWTH_SHARE))
    const needed = held + after - before
    if (needed <= share) return undefined
    return `the groups of user '${user}' need ${needed} bytes in the partition that stores group '${group}'; the user's share is ${share}`
  }

  /**
   * Whether the user has used most of its room for new groups, even after it has `freed` some bytes.
   * Without a user, that is all room.
   */
  isCrowded(user: string | undefined, used: number, capacity: number, freed: number = 0): boolean {
    if (user === undefined) return used - freed > CROWDED_SHARE * capacity
    const held = this.bytesByUser.get(user) ?? 0
    return held - freed > CROWDED_SHARE * NEW_GROUP_SHARE * (capacity - used + held)
  }

  /** How many of the partition's `free` bytes an existing group's user may still take. */
  roomOf(group: string, free: number): number {
    const user = this.userOf(group)
    if (user === undefined) return free
    const held = this.bytesByUser.get(user) ?? 0
    return Math.max(0, Math.floor((free + held) * GROWTH_SHARE) - held)
  }

  /** Records the group's size, which is positive. A user whose name does not fit is not recorded. */
  set(group: string, writer: string | undefined, bytes: number): void {
    const known = this.byGroup.get(group)
    if (known !== undefined && (writer === undefined || writer === known.user)) {
      this.add(known.user, bytes - known.bytes)
      known.bytes = bytes
    } else if (writer !== undefined) {
      this.delete(group)
      if (!this.bytesByUser.has(writer) && this.nameBytes + textBytes(writer) > NAME_BYTES_MAX)
        return
      this.byGroup.set(group, { user: writer, bytes })
      this.add(writer, bytes)
      this.hash ^= hashOf(group, writer)
    }
  }

  delete(group: string): void {
    const known = this.byGroup.get(group)
    if (known === undefined) return
    this.byGroup.delete(group)
    this.add(known.user, -known.bytes)
    this.hash ^= hashOf(group, known.user)
  }

  /** Returns a function to call after each group is written. */
  encoder(w: ByteWriter, version: number): (group: string) => void {
    const numbers = new Map<string, number>()
    return (group) => {
      if (version === 1) return
      const user = this.userOf(group)
      if (user === undefined || numbers.has(user)) {
        w.u32(user === undefined ? 0 : (numbers.get(user) as number))
        return
      }
      numbers.set(user, numbers.size + 1)
      w.u32(numbers.size).text(user)
    }
  }

  /** Returns a function to call after each group is read. It throws Truncated. */
  decoder(r: ByteReader, version: number): (group: string, bytes: number) => void {
    const users: (string | undefined)[] = [undefined]
    return (group, bytes) => {
      const number = version === 1 ? 0 : r.u32()
      if (number > users.length) throw new Truncated(`group '${group}' has an unknown user`)
      if (number === users.length) users.push(r.text())
      this.set(group, users[number], bytes)
    }
  }

  private add(user: string, bytes: number): void {
    const before = this.bytesByUser.get(user) ?? 0
    const after = before + bytes
    if (after === 0) this.bytesByUser.delete(user)
    else this.bytesByUser.set(user, after)
    if (before === 0 || after === 0) this.nameBytes += Math.sign(bytes) * textBytes(user)
  }
}

function textBytes(text: string): number {
  return 2 + utf8(text).length
}

function hashOf(group: string, user: string): number {
  return xxh32(utf8(`${user}\n${group}`))
}
