// File read scheduling. The test controls when each read completes.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  FileReads,
  newReadAccount,
  type ReadAccount,
} from '../../../../src/broker/read/file-reads.ts'

const MIB = 1024 * 1024

class Disk {
  readonly reads = new FileReads(16 * MIB)
  /** Names of the reads under way, and how each ends. */
  readonly begun = new Map<string, () => void>()

  ask(client: ReadAccount, name: string, bytes: number, reader: object = {}): void {
    void this.reads.run(client, reader, bytes, () => {
      return new Promise<void>((resolve) => this.begun.set(name, resolve))
    })
  }
  async names(): Promise<string> {
    await new Promise((resolve) => setImmediate(resolve))
    return [...this.begun.keys()].join(' ')
  }
  async end(name: string): Promise<string> {
    this.begun.get(name)?.()
    this.begun.delete(name)
    return await this.names()
  }
}

test('file reads alternate between clients, so a small reader does not wait for a large backlog', async () => {
  const disk = new Disk()
  const [greedy, other, small] = [newReadAccount(), newReadAccount(), newReadAccount()]
  for (let i = 1; i <= 50; i++) disk.ask(greedy, `g${i}`, 4 * MIB)
  for (let i = 1; i <= 50; i++) disk.ask(other, `o${i}`, 4 * MIB)
  disk.ask(small, 's', MIB)
  assert.equal(await disk.names(), 'g1 g2 o1 o2')
  assert.equal(disk.reads.bytes, 16 * MIB)
  assert.equal(await disk.end('g1'), 'g2 o1 o2 s')
  // Room for less than the next read is kept for it.
  assert.equal(await disk.end('s'), 'g2 o1 o2 g3')
})

test('a file read larger than the whole read budget runs alone', async () => {
  const disk = new Disk()
  disk.ask(newReadAccount(), 'a', MIB)
  disk.ask(newReadAccount(), 'large', 64 * MIB)
  disk.ask(newReadAccount(), 'b', MIB)
  assert.equal(await disk.names(), 'a')
  assert.equal(await disk.end('a'), 'large')
  assert.equal(await disk.end('large'), 'b')
})

test('file reads are skipped for a backlogged client and for cancelled requests', async () => {
  const disk = new Disk()
  const client = newReadAccount()
  const reader = {}
  disk.ask(client, 'a', 8 * MIB)
  disk.ask(client, 'b', 8 * MIB, reader)
  disk.ask(client, 'c', 8 * MIB)
  assert.equal(await disk.names(), 'a')
  disk.reads.setState(client, 'paused')
  assert.equal(await disk.end('a'), '')
  disk.reads.cancel(client, reader)
  disk.reads.setState(client, 'open')
  assert.equal(await disk.names(), 'c')
  await disk.end('c')
  assert.equal(disk.reads.bytes, 0)
})
