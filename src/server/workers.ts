// The handlers that the workers in ServerPorts must run.

export { filterHandler } from '../broker/compaction/filter-handler.ts'
export { digestHandler } from '../storage/segment/digest-handler.ts'
