// The rows in which a broker is replaced, drained or rebooted, as in docs/operate/maintain.md. It is
// always the oldest one, because the next broker joins its zone.

import { rm } from 'node:fs/promises'
import type { LocalBroker } from '../../test/support/local-cluster.ts'
import { pause } from '../../test/support/time.ts'
import { type Figure, type Histories, type History, runCli, saveProfiles } from './history.ts'
import { type Sample, sampled } from './meter.ts'
import { underLoad } from './services.ts'

const TIMEOUT_SECONDS = 24 * 3600
const DEAD_MS = 120_000
/** The rate of the copy leaves out this share of the bytes at each end. */
const RAMP_SHARE = 0.1

export async function replace(histories: Histories): Promise<Figure[]> {
  const history = await histories.on(3)
  await loseOldest(history)
  const samples = await replaceOldest(history, 'replace')
  return [...rates(history, samples), ...costs(history, samples)]
}

export async function replaceUnderLoad(histories: Histories): Promise<Figure[]> {
  const history = await histories.on(3)
  return await underLoad(
    history,
    async () => rates(history, await replaceOldest(history, 'replace-load')),
    () => loseOldest(history),
  )
}

export async function drain(histories: Histories): Promise<Figure[]> {
  const history = await histories.on(3)
  const samples = await replaceOldest(history, 'drain')
  return [...rates(history, samples), ...costs(history, samples)]
}

export async function reboot(histories: Histories): Promise<Figure[]> {
  const history = await histories.on(3)
  const { cluster, options, bytes } = history
  const broker = oldest(history)
  await cluster.add()
  await settle(history)
  const samples = await sampled(cluster, async () => {
    await broker.end('SIGTERM')
    await pause(options.away * 1000)
    await cluster.start(broker)
    await broker.ready()
    await settle(history)
  })
  // No other row has four brokers.
  await histories.close()
  const { copiedBytes, digestedBytes } = samples.at(-1) as Sample
  return [
    { case: 'copied per byte', unit: 'bytes', value: copiedBytes / bytes },
    { case: 'read for digests per byte', unit: 'bytes', value: digestedBytes / bytes },
  ]
}

function oldest({ cluster }: History): LocalBroker {
  return cluster.brokers[0] as LocalBroker
}

async function loseOldest(history: History): Promise<void> {
  const { name } = oldest(history)
  await oldest(history).end('SIGKILL')
  await history.cluster.until(`${name} is dead`, DEAD_MS, ({ brokers }) =>
    brokers.some(({ displayName, state }) => displayName === name && state === 'dead'),
  )
}

/** Measures from when the new broker is ready until the old one is decommissioned. */
async function replaceOldest(history: History, row: string): Promise<readonly Sample[]> {
  const { cluster } = history
  const old = oldest(history)
  await cluster.add()
  await saveProfiles(history, `before-${row}`)
  const samples = await sampled(cluster, () =>
    runCli(history, 'decommission-broker', old.name, '--yes', `--timeout=${TIMEOUT_SECONDS}`),
  )
  await old.close('SIGKILL')
  cluster.brokers.shift()
  await saveProfiles(history, row)
  await rm(old.dataDir, { recursive: true })
  return samples
}

function settle(history: History): Promise<void> {
  return runCli(history, 'describe-cluster', `--wait=${TIMEOUT_SECONDS}`)
}

/** The middle of the copy, which is what grows with the history. */
function steadyPart(samples: readonly Sample[]): (counter: keyof Sample) => number {
  const total = (samples.at(-1) as Sample).copiedBytes
  const from = samples.findLast(({ copiedBytes }) => copiedBytes <= RAMP_SHARE * total) as Sample
  const to = samples.find(({ copiedBytes }) => copiedBytes >= (1 - RAMP_SHARE) * total) as Sample
  return (counter) => to[counter] - from[counter]
}

function rates({ bytes }: History, samples: readonly Sample[]): Figure[] {
  const steady = steadyPart(samples)
  const { seconds } = samples.at(-1) as Sample
  return [
    { case: 'copy', unit: 'MB/s', value: steady('copiedBytes') / 1e6 / steady('seconds') },
    { case: 'whole procedure', unit: 'MB/s', value: bytes / 1e6 / seconds },
  ]
}

function costs({ bytes }: History, samples: readonly Sample[]): Figure[] {
  const { writtenBytes, copiedBytes, digestedBytes, cpuSeconds } = samples.at(-1) as Sample
  const steady = steadyPart(samples)
  const copyCpu = steady('cpuSeconds') / (steady('copiedBytes') / 1e9)
  return [
    { case: 'written per byte', unit: 'bytes', value: writtenBytes / bytes },
    // A copy is digested as it arrives.
    { case: 'digested per byte', unit: 'bytes', value: (copiedBytes + digestedBytes) / bytes },
    { case: 'CPU of the copy', unit: 's/GB', value: copyCpu },
    { case: 'CPU of the whole procedure', unit: 's/GB', value: cpuSeconds / (bytes / 1e9) },
  ]
}
