// A range's first segment tells where and when its parent ends. If retention drops it before the
// parent, an empty segment without replicas keeps its place. All its offsets are below the log start.

/** In place of a digest, which is hexadecimal. */
export const BOUNDARY_DIGEST = 'dropped'
/** No compaction output has it. As with one, it makes the replaced segment's files obsolete. */
export const BOUNDARY_GENERATION = 0

export function isBoundary({ digest }: { readonly digest?: string | undefined }): boolean {
  return digest === BOUNDARY_DIGEST
}
