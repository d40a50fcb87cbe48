// Finds out whether the broker at an address has this broker's node id. The probe is a hello from the
// node to itself. Every broker refuses that before it looks at the boots, so the probe changes
// nothing there, and only the same node gives the reason `own-node`.

import { deadlineIn, remainingMs } from '../../../base/timing.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Address, PreSharedKey, Streams } from '../../../ports/streams.ts'
import { helloFrame, type Identity, PEER_VERSION } from '../../../wire/peer/hello.ts'
import { FrameDecoder } from '../links/frames.ts'
import { PROTOCOL } from './control-transport.ts'

/** False on any failure. `timeoutMs` covers the whole exchange. */
export async function isOwnNodeAt(
  { clock, streams }: { readonly clock: Clock; readonly streams: Streams },
  address: Address,
  identity: Identity,
  options: { readonly timeoutMs: number; readonly psk?: PreSharedKey },
): Promise<boolean> {
  const deadline = deadlineIn(clock, options.timeoutMs)
  const connection = await streams.connect(address, options).catch(() => undefined)
  if (connection === undefined) return false
  const decoder = new FrameDecoder(identity.nodeId, PROTOCOL, 'out')
  const timer = clock.after(remainingMs(clock, deadline), () => connection.destroy())
  // Every version is offered, because the original may run any release.
  const versions = { version: 1, versionMax: PEER_VERSION }
  const isOwn = await new Promise<boolean>((resolve) => {
    connection.handle({
      onData: (chunk) => {
        const { frames, fault } = decoder.push(chunk)
        const [first] = frames
        if (first === undefined && fault === undefined) return
        resolve(first?.kind === 'refusal' && first.refusal.reason === 'own-node')
      },
      onClose: () => resolve(false),
    })
    connection.write([helloFrame({ ...versions, ...identity, to: identity.nodeId })])
  })
  timer.cancel()
  connection.destroy()
  return isOwn
}
