import { LIST_PARTITION_REASSIGNMENTS } from '../../../wire/kafka/messages/list-partition-reassignments.ts'
import { type Handler, handler } from '../handler.ts'

/** Partitions move by rolling a segment, so no reassignment is ever in progress. */
export const listPartitionReassignments: Handler = handler(LIST_PARTITION_REASSIGNMENTS, () => ({
  topics: [],
}))
