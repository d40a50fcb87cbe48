// The data transport of a stand-alone broker. No link ever comes up, so every peer is unreachable.

import type { DataLinks } from './types.ts'

export const NO_PEERS: DataLinks = {
  listen: () => Promise.reject(new Error('a stand-alone broker has no data port')),
  stop: () => Promise.resolve(),
  flow: () => ({ ready: () => {}, close: () => {} }),
  send: () => false,
  onLink: () => {},
}
