// The messages between a file store and its child process.

import type { ByteRange, ObjectFault } from '../../ports/object-store.ts'

export type FileOperation =
  | {
      readonly kind: 'put'
      readonly key: string
      readonly bytes: Uint8Array
      readonly ifAbsent: boolean
    }
  | { readonly kind: 'get'; readonly key: string; readonly range: ByteRange | undefined }
  | { readonly kind: 'list'; readonly directory: string; readonly after: string }
  | { readonly kind: 'remove'; readonly keys: readonly string[] }

export interface FileRequest {
  readonly id: number
  readonly operation: FileOperation
}

export type FileReply = { readonly id: number } & (
  | { readonly kind: 'progress'; readonly sentBytes: number }
  | { readonly kind: 'done'; readonly result: unknown }
  | { readonly kind: 'failed'; readonly fault: ObjectFault; readonly message: string }
)
