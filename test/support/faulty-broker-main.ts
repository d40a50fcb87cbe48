// Runs `eastguard server` with disk fault injection. The first argument holds the initial faults
// (FaultCommand[] as JSON). The parent sends later ones over IPC, each acknowledged once applied.
//
//   node faulty-broker-main.js '[{"kind":"read-only","readOnly":true}]' server --data-dir ...

import { rootCommand } from '../../src/cli/grammar.ts'
import { addServerCommand } from '../../src/cli/server/server-command.ts'
import { systemClock } from '../../src/io/clock/system-clock.ts'
import { type FaultyDisk, faultyDisk } from '../../src/io/faults/faulty-disk.ts'
import type { Disk } from '../../src/ports/disk.ts'
import { applyFault, type FaultCommand } from './fault-commands.ts'

const [atStart = '[]', ...words] = process.argv.slice(2)

/** Of the data directory, and of `wal_dir` if it is set. */
const injectors: FaultyDisk['faults'][] = []

function onFaultyDisk(inner: Disk): Disk {
  const { disk, faults } = faultyDisk(inner, systemClock())
  for (const command of JSON.parse(atStart) as FaultCommand[]) applyFault(faults, command)
  if (injectors.push(faults) === 1) process.on('message', applyToAll)
  return disk
}

function applyToAll(command: FaultCommand): void {
  for (const faults of injectors) applyFault(faults, command)
  process.send?.('done')
}

// Nobody is left to stop it.
process.once('disconnect', () => process.exit())

const program = rootCommand('eastguard')
addServerCommand(program, process.env, { wrapDisk: onFaultyDisk })
await program.parseAsync(words, { from: 'user' })
