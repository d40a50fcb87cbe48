// How the response of each Walrus command is charged. A request has at most 64 KiB and no lists, so
// its frame covers it.

import type { RequestCost } from '../../broker/api.ts'
import type { WalrusRequest } from '../../wire/walrus/request.ts'

export const WALRUS_COSTS: Readonly<Record<WalrusRequest['command'], Pick<RequestCost, 'build'>>> =
  {
    REGISTER: {},
    PUT: {},
    // The records are charged when they are read, before the cursor moves.
    GET: {},
    STATE: { build: 'query' },
    METRICS: { build: 'status' },
  }
