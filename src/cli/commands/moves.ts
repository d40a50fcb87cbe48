// The progress of repairs and drains, and the room for them, as several commands show it.

import { type Moves, secondsLeft, showProgress } from '../../model/cluster/moves.ts'
import type { CommandContext } from '../context.ts'
import { showBytesCount } from '../output.ts'
import { ifAvailable } from './broker-survey.ts'
import { type Core, showServer } from './servers.ts'

export function movesIfAvailable({ client, call }: CommandContext): Promise<Moves | undefined> {
  return ifAvailable(client.admin().describeMoves(call))
}

export function progressLine(moves: Moves | undefined): string | undefined {
  return moves && showProgress(moves, showBytesCount)
}

/** Appends the progress to the reasons for a wait. */
export async function withProgress(context: CommandContext, reasons: string): Promise<string> {
  const progress = progressLine(await movesIfAvailable(context))
  return progress === undefined ? reasons : `${reasons}; ${progress}`
}

export function moveFields(moves: Moves | undefined): Record<string, number | null> | null {
  if (moves === undefined) return null
  return {
    bytes_left: moves.bytesLeft,
    bytes_per_second: moves.bytesPerSecond,
    seconds_left: secondsLeft(moves) ?? null,
    bytes_without_room: moves.bytesWithoutRoom,
  }
}

/** Names the server with the largest shortfall. */
export function shortfallLine(
  moves: Moves | undefined,
  brokers: readonly Core[],
): string | undefined {
  const [worst] = moves?.shortfalls.toSorted((a, b) => b.bytes - a.bytes) ?? []
  const broker = brokers.find(({ nodeId }) => nodeId === worst?.serverId)
  if (worst === undefined || broker === undefined) return undefined
  return `without ${showServer(broker, brokers)}, at least ${showBytesCount(worst.bytes)} of its records would not fit on the other disks; enlarge them or add a broker`
}
