// The memory of one HTTP request. A connection has one request at a time.

import type { ClientMemory, MemoryBudget } from '../../broker/api.ts'
import type { HttpRequest } from '../../ports/http.ts'

/** Closed, with its lasting charges, when the response has been sent or the client has left. */
export function memoryOfRequest(budget: MemoryBudget, request: HttpRequest): ClientMemory {
  const memory = budget.open({
    transfers: () => request.transfers(),
    // The limit on requests bounds the long polls.
    finishPolls: () => {},
    evict: () => request.disconnect(),
  })
  void request.closed.then(() => memory.close())
  return memory
}
