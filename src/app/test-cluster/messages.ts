// The messages between `startCluster` and a broker's process.

import type { Config } from './config.ts'

export type ParentMessage =
  | { readonly kind: 'start'; readonly config: Config }
  | {
      readonly kind: 'shift'
      readonly id: number
      readonly shiftMs: number
      readonly timeoutMs: number
    }

export type ChildMessage =
  | { readonly kind: 'ready'; readonly clusterId: string }
  | { readonly kind: 'shifted'; readonly id: number; readonly isDelivered: boolean }
