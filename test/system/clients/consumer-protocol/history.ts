// Checks a group by what its members have printed. They share the machine's clock.

import assert from 'node:assert/strict'
import type { Program } from '../harness.ts'

export interface MemberEvent {
  readonly micros: number
  readonly member: string
  readonly kind: string
  /** TOPIC:PARTITION */
  readonly partition: string
  readonly value: string
}

export function eventsOf(members: readonly Pick<Program, 'name' | 'lines'>[]): MemberEvent[] {
  return members
    .flatMap(({ name, lines }) =>
      lines.map((line) => {
        const [micros, kind = '', partition = '', value = ''] = line.split(' ')
        return { micros: Number(micros), member: name, kind, partition, value }
      }),
    )
    .sort((a, b) => a.micros - b.micros)
}

/** Each partition's records must be read once, in order, and by its only owner. */
export function checkHistory(
  events: readonly MemberEvent[],
  sent: ReadonlyMap<string, number>,
): void {
  const owners = new Map<string, string>()
  const read = new Map<string, number>()
  for (const { micros, member, kind, partition, value } of events) {
    const owner = owners.get(partition)
    const what = `${micros} ${member}: ${kind} ${partition} ${value}`
    assert.notEqual(kind, 'lost', what)
    assert.ok(sent.has(partition), `${what}, which is not subscribed`)
    assert.equal(owner, kind === 'assigned' ? undefined : member, `${what}, owned by ${owner}`)
    if (kind === 'assigned') owners.set(partition, member)
    else if (kind === 'revoked') owners.delete(partition)
    else {
      const next = read.get(partition) ?? 0
      assert.equal(Number(value), next, `${what}, but ${next} is next`)
      read.set(partition, next + 1)
    }
  }
  assert.deepEqual(read, sent)
}
