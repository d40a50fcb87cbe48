// Recognises a stream that pulls from a group consumer. A record is finished when the next one is
// requested, but a stream requests it as soon as the previous one is in its buffer. Node gives an
// iterator no sign of its caller other than the stack.

import { EastGuardError } from '../../base/errors.ts'

/** Enough for a chain of generators between the stream and the consumer. */
const FRAMES_MAX = 200
/** The `readable-stream` package has the file names of Node's own streams. */
const RUNTIME_FRAME = /[ (]node:|internal[\\/]streams[\\/]/
/** These only pass a call on. */
const RELAY_FRAME =
  /task_queues|internal\/timers|async_hooks|async_local_storage|per_context|webstreams[\\/]util/
const PULLING_FRAME =
  /internal[\\/](streams[\\/](from|pipeline|readable|duplexify)|webstreams[\\/]readablestream)\b/

/** Only the nearest frame of the runtime counts, because a loop may start in a stream's callback. */
export function isCalledByStream(): boolean {
  const limit: unknown = Reflect.get(Error, 'stackTraceLimit')
  Reflect.set(Error, 'stackTraceLimit', FRAMES_MAX)
  const error = new Error()
  Reflect.set(Error, 'stackTraceLimit', limit)
  const caller = String(error.stack)
    .split('\n')
    .find((frame) => RUNTIME_FRAME.test(frame) && !RELAY_FRAME.test(frame))
  return caller !== undefined && PULLING_FRAME.test(caller)
}

export function readsAhead(group: string): EastGuardError {
  return new EastGuardError(
    'INVALID_ARGUMENT',
    `a stream reads ahead of its writes, so group '${group}' would commit records that are not yet written; use consumer.writeTo(stream, format)`,
    {
      hint: 'see docs/develop/processing.md#writing-to-a-stream; or set autoCommit: false, and pass the written offsets to commit()',
      detail: { group },
    },
  )
}
