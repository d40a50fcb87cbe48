import { DESCRIBE_CLUSTER } from '../../../wire/kafka/messages/describe-cluster.ts'
import { Brokers } from '../brokers.ts'
import { failure } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'

const BROKER_ENDPOINTS = 1

export const describeCluster: Handler = handler(DESCRIBE_CLUSTER, ({ endpointType }, session) => {
  if (endpointType !== BROKER_ENDPOINTS)
    return failure('MISMATCHED_ENDPOINT_TYPE', 'there are no controllers; use bootstrap.servers')
  const brokers = new Brokers(session)
  return {
    clusterId: session.broker.identity.clusterId,
    controllerId: brokers.controllerId,
    brokers: brokers.nodes().map((node) => ({ ...node, brokerId: node.nodeId })),
  }
})
