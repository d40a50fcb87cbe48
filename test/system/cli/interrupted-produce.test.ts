// Ctrl-C and --start-at with the real eg-cli, on three brokers with TLS and logins.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  assertSameByKey,
  keyedLines,
  ProduceRun,
  secureCluster,
  WAIT_MS,
} from '../../support/cli/produce-runs.ts'
import { within } from '../../support/time.ts'
import { throughFaults, valuesOf } from './interrupted-produce.ts'

test('an interrupted produce resumes without a loss or a repeat [long]', async (t) => {
  const cluster = await secureCluster(t)

  await t.test('when Ctrl-C also ends the writer of its pipe within a line', async (step) => {
    const topic = 'lines-cut'
    await using client = cluster.connect()
    await client.admin().createTopic(topic)
    const lines = keyedLines(3)
    const run = new ProduceRun(step, cluster.seeds, topic, lines)
    run.child.stdin.write(`${lines[0]}\n${lines[1]?.slice(0, 50)}`)
    await within(WAIT_MS, 'a line is stored', async () => (await valuesOf(client, topic)).length)
    // As on a busy machine, the command runs again only after both have happened.
    run.child.kill('SIGSTOP')
    run.child.kill('SIGINT')
    await new Promise<void>((resolve) => void run.child.stdin.end(resolve))
    run.child.kill('SIGCONT')
    const resumeAt = await run.stopped(130)
    await new ProduceRun(step, cluster.seeds, topic, lines, resumeAt).finish()
    assertSameByKey(await valuesOf(client, topic), lines)
    assert.equal(resumeAt, 2)
  })

  await t.test('through a split, a killed leader, an open transaction and large lines', (step) =>
    throughFaults(step, cluster),
  )
})
