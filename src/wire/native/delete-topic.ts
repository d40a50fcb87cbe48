// DELETE_TOPIC deletes a topic and frees its disk space.
//
//   request   text name
//   response  empty

import type { Message } from './message.ts'
import { OPERATION } from './operations.ts'

export interface DeleteTopicRequest {
  readonly name: string
}

export const deleteTopic: Message<DeleteTopicRequest, object> = {
  operation: OPERATION.DELETE_TOPIC,
  writeRequest: (w, q) => {
    w.text(q.name)
  },
  readRequest: (r) => ({ name: r.text() }),
  writeResponse: () => {},
  readResponse: () => ({}),
}
