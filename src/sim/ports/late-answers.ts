// Delays the answers that a native client receives, one by one, so that later answers overtake them.
// The broker has acted by then: this is a slow reply, not a slow request.

import type { Clock } from '../../ports/clock.ts'
import type { Connection, ConnectionHandlers, Streams } from '../../ports/streams.ts'
import { OPERATION } from '../../wire/native/operations.ts'

const LENGTH_BYTES = 4
/** A stream's answers and pushes have an order that the protocol promises. */
const IN_ORDER: ReadonlySet<number> = new Set(
  Object.entries(OPERATION).flatMap(([name, code]) => (/^(HELLO|CONSUME)/.test(name) ? code : [])),
)

/** `delayMs` gets the operation of each answer. */
export function withLateAnswers(
  streams: Streams,
  clock: Clock,
  delayMs: (operation: number) => number,
): Streams {
  const delaying = (handlers: ConnectionHandlers): ConnectionHandlers => {
    let bytes = Buffer.alloc(0)
    let isClosed = false
    const deliver = (frame: Buffer): void => {
      if (!isClosed) handlers.onData(frame)
    }
    return {
      ...handlers,
      onData(chunk) {
        bytes = Buffer.concat([bytes, chunk])
        while (bytes.length > LENGTH_BYTES && bytes.length >= LENGTH_BYTES + bytes.readUInt32BE()) {
          const frame = bytes.subarray(0, LENGTH_BYTES + bytes.readUInt32BE())
          bytes = bytes.subarray(frame.length)
          const operation = frame.readUInt8(LENGTH_BYTES)
          const ms = IN_ORDER.has(operation) ? 0 : delayMs(operation)
          if (ms > 0) clock.after(ms, () => deliver(frame))
          else deliver(frame)
        }
      },
      onClose(error) {
        isClosed = true
        handlers.onClose(error)
      },
    }
  }
  return {
    listen: (...args) => streams.listen(...args),
    async connect(address, options): Promise<Connection> {
      const connection = await streams.connect(address, options)
      const handle = connection.handle.bind(connection)
      connection.handle = (handlers) => handle(delaying(handlers))
      return connection
    },
  }
}
