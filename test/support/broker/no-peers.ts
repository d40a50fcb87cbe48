// A data transport on which no link ever comes up.

import type { DataLinks } from '../../../src/broker/transport/data/types.ts'

export const NO_PEERS: DataLinks = {
  listen: () => Promise.reject(new Error('this transport has no port')),
  stop: () => Promise.resolve(),
  flow: () => ({ ready: () => {}, close: () => {} }),
  send: () => false,
  onLink: () => {},
}
