// An export that is loaded into a topic with other partitions.

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import { EastGuard } from '../../../src/index.ts'
import { partitionOf } from '../../../src/model/topic/partitioner.ts'
import { startBroker } from '../../../src/testing.ts'
import { Rig } from '../../support/cli/rig.ts'
import { inTempDir } from '../../support/virtual-time.ts'

test('an import keeps each key in the partition that producers choose, or stores nothing', async () => {
  await using broker = await startBroker()
  const rig = new Rig()
  rig.connect = () => new EastGuard({ seeds: [broker.address] })
  const run = (line: string, input = '') => rig.run(line.split(' '), Readable.from([utf8(input)]))
  /** The numbers of records, and of those that are not in their key's partition. */
  const counts = async (partitions: number): Promise<number[]> => {
    const lines = (await run(`consume t${partitions} --json`)).out.match(/.+/g) ?? []
    const records = lines.map((line) => JSON.parse(line) as { key: string; partition: number })
    const stray = records.filter(
      (each) => each.partition !== partitionOf(utf8(each.key), partitions),
    )
    return [records.length, stray.length]
  }
  for (const partitions of [3, 4, 8, 16]) await run(`create-topic t${partitions} -p ${partitions}`)
  await run('produce t4 -K :', Array.from({ length: 200 }, (_, i) => `key-${i}:v`).join('\n'))
  const exported = (await run('consume t4 --json')).out

  for (const partitions of [3, 8]) {
    const { code, err } = await run(`produce t${partitions} --jsonl`, exported)
    assert.match(err, /add --repartition[^]*this run stored nothing/)
    assert.deepEqual([code, await counts(partitions)], [2, [0, 0]])
    await run(`produce t${partitions} --jsonl --repartition`, exported)
    assert.deepEqual(await counts(partitions), [200, 0])
  }
  await run('produce t4 --jsonl', exported)
  assert.deepEqual(await counts(4), [400, 0])
  await run('produce t16 --jsonl --keep-partitions', exported)
  const [stored, stray = 0] = await counts(16)
  assert.ok(stored === 200 && stray > 100)

  // As from a topic of four partitions whose producers have another partitioner.
  const custom = Array.from({ length: 40 }, (_, offset) =>
    JSON.stringify({ key: `key-${offset}`, value: 'v', partition: offset % 4, offset }),
  ).join('\n')
  const codes: number[] = []
  for (const partitions of [3, 4, 8])
    codes.push((await run(`produce t${partitions} --jsonl`, `${custom}\n`)).code)
  assert.deepEqual(codes, [2, 0, 2])
})

test('a large export of any partitioner fits its own width, and stores nothing in another', async () => {
  await using broker = await startBroker()
  await using client = new EastGuard({ seeds: [broker.address] })
  const rig = new Rig()
  rig.connect = () => new EastGuard({ seeds: [broker.address] })
  const run = (line: string, input = '') =>
    rig.run(line.split(' '), Readable.from((input.match(/[^]{1,65536}/g) ?? []).map(utf8)))
  const stored = async (topic: string): Promise<number> =>
    (await client.admin().listOffsets(topic, 'latest')).reduce((sum, end) => sum + end.offset, 0)
  for (const width of [2, 4, 8]) await run(`create-topic t${width} -p ${width}`)
  for (const topic of ['custom', 'default']) {
    await run(`create-topic ${topic} -p 4`)
    await client.producer().sendBatch(
      Array.from({ length: 400 }, (_, i) => ({
        topic,
        key: `key-${i}`,
        value: 'v'.repeat(1000),
        partition: topic === 'custom' ? i % 4 : undefined,
      })),
    )
    let stated = ''
    for (const partition of [0, 1, 2, 3])
      stated += (await run(`consume ${topic} --json -p ${partition}`)).out
    for (const exported of [stated, stated.replaceAll('"partition_count":4,', '')])
      await inTempDir(async (dir) => {
        const file = join(dir, 'export.jsonl')
        await writeFile(file, exported)
        for (const source of ['', ` --file ${file}`]) {
          const before = await stored('t4')
          const { code, err } = await run(`produce t4 --jsonl${source}`, exported)
          assert.deepEqual([code, await stored('t4')], [0, before + 400], err)
          for (const other of ['t2', 't8']) {
            const refused = await run(`produce ${other} --jsonl${source}`, exported)
            assert.deepEqual([refused.code, await stored(other)], [2, 0], refused.err)
          }
        }
      })
  }
})
