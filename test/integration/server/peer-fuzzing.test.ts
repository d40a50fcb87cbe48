// Fuzzes the inter-broker ports without a cluster key. Well-formed messages may do harm but must
// not crash a broker. They are random but refer to existing shards, topics, nodes, terms and
// indexes.

import { test } from 'node:test'
import { toHex } from '../../../src/base/bytes.ts'
import { type Prng, prng } from '../../../src/base/prng.ts'
import { encodeCommand } from '../../../src/core/metadata/command-codec.ts'
import { nodeId } from '../../../src/model/ids.ts'
import type { Address } from '../../../src/ports/streams.ts'
import type { RunningBroker } from '../../../src/server/types.ts'
import { DATA_MAGIC } from '../../../src/wire/data/frame.ts'
import { messageFrames } from '../../../src/wire/peer/frame.ts'
import { helloFrame, PEER_MAGIC } from '../../../src/wire/peer/hello.ts'
import { fc } from '../../support/fast-check.ts'
import { seedCount } from '../../support/seed-count.ts'
import { simulate } from '../../support/simulate.ts'
import { dataMessage, written } from '../../support/wire/data-arbitraries.ts'
import { peerMessage, raft } from '../../support/wire/peer-arbitraries.ts'

const SEEDS = seedCount(4, 1)
const CONNECTIONS = 12
const MESSAGES = 80
const SHARDS = 4
/** Indexes and entry numbers of a young cluster. */
const YOUNG = 40

/** Of a part, whose end and place go together. */
const FIXED = new Set(['offset', 'totalBytes', 'stateOffset', 'stateBytes', 'tailFrom', 'end'])
const DIALERS = new Set(['open', 'append', 'watermarks', 'stage', 'stage-dropped', 'fetch'])
const COMMAND = encodeCommand({ kind: 'AllocateProducerIds', count: 1 })

interface Known {
  readonly topicId: string
  readonly nodes: readonly string[]
  /** The term and log end of a shard, as known to the receiving broker. */
  endOf(shard: number): { readonly term: number; readonly index: number }
}

const toPeer = fc.oneof(
  peerMessage,
  peerMessage.filter(({ kind }) => kind === 'propose'),
  fc.record({ kind: fc.constant('raft' as const), shard: fc.nat(SHARDS - 1), message: raft }),
)
/** What a dialer says. */
const toData = dataMessage.filter(({ kind }) => DIALERS.has(kind))

/** The same message about what there is, most of the time. */
function aimed<T>(message: T, known: Known, chance: Prng): T {
  const shard = chance.below(SHARDS)
  const one = (value: unknown, name: string): unknown => {
    if (typeof value !== 'object' && chance.below(name === 'term' ? 500 : 8) === 0) return value
    if (FIXED.has(name)) return value
    if (name === 'shard') return shard
    if (name === 'topicId') return known.topicId
    const end = known.endOf(shard)
    if (name === 'term') return end.term + (chance.below(50) === 0 ? 1 : 0)
    if (name === 'prevTerm') return end.term
    if (name === 'prevIndex') return end.index
    if (typeof value === 'number') return value % YOUNG
    if (typeof value === 'string' && /^[0-9a-f]{32}$/.test(value)) {
      return known.nodes[chance.below(known.nodes.length)]
    }
    if (value instanceof Uint8Array) return chance.below(2) === 0 ? COMMAND : value
    if (Array.isArray(value)) return inOrder(value.map((each) => one(each, name)))
    if (typeof value !== 'object' || value === null) return value
    const fields = Object.entries(value).map(([key, field]) => [key, one(field, key)])
    const { prevIndex, entries, ...rest } = Object.fromEntries(fields)
    if (prevIndex === undefined) return { ...rest, ...(entries !== undefined && { entries }) }
    return { ...rest, prevIndex, entries: entries && inOrder(entries, prevIndex + 1) }
  }
  return one(message, '') as T
}

/** Log entries have consecutive indexes. */
function inOrder(items: readonly unknown[], first?: number): readonly unknown[] {
  const [begin] = items as readonly { index?: number; payload?: unknown }[]
  if (begin?.payload === undefined) return items
  return items.map((item, i) => ({ ...(item as object), index: (first ?? begin.index ?? 0) + i }))
}

async function visit(seed: number): Promise<void> {
  const chance = prng(seed)
  const setup = { seed, settings: { metadataShards: SHARDS } }
  await simulate(setup, async ({ world, brokers, client, sleep }) => {
    const { topicId } = await client.admin().createTopic('t', {
      policy: { partitions: 4, ranges: 2, rangeMode: 'fixed', replicationFactor: 3 },
    })
    await sleep(5000)
    const { streams } = world.process('stranger').ports
    for (let i = 0; i < CONNECTIONS; i++) {
      const broker = brokers[chance.below(brokers.length)] as RunningBroker
      const onData = chance.below(2) === 0
      const me = nodeId(toHex(Uint8Array.from({ length: 16 }, () => chance.below(256))))
      const known = {
        topicId,
        nodes: [me, ...brokers.map((one) => one.nodeId)],
        endOf: (shard: number) => {
          const { term, commit } = broker.shards.view(shard) ?? { term: 1, commit: 0 }
          return { term, index: commit }
        },
      }
      const address = (onData ? broker.data : broker.cluster) as Address
      const connection = await streams.connect(address, { timeoutMs: 1000 })
      connection.handle({ onData: () => {}, onClose: () => {} })
      const hello = {
        version: 1,
        clusterId: broker.clusterId,
        nodeId: me,
        starts: [{ bootCount: 1, id: '0123456789abcdef' }] as const,
        to: broker.nodeId,
      }
      connection.write([helloFrame(hello, onData ? DATA_MAGIC : PEER_MAGIC)])
      await sleep(100)
      const drawn = { numRuns: MESSAGES, seed: seed * CONNECTIONS + i }
      const frames = onData
        ? fc.sample(toData, drawn).map((one) => () => [written(aimed(one, known, chance))])
        : fc.sample(toPeer, drawn).map((one) => () => {
            return messageFrames([aimed(one, known, chance)]).frames
          })
      for (const framesOf of frames) {
        connection.write(framesOf())
        if (chance.below(8) === 0) await sleep(chance.below(50))
      }
      await sleep(200)
      connection.destroy()
    }
    await sleep(5000)
  })
}

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`random well-formed peer messages do not crash a broker (seed ${seed})`, () => visit(seed))
}
