import { DESCRIBE_CLUSTER } from '../../../wire/kafka/messages/describe-cluster.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import { Brokers } from '../brokers.ts'
import { failure } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'

const BROKER_ENDPOINTS = 1
const CONTROLLER_ENDPOINTS = 2

export const describeCluster: Handler = handler(DESCRIBE_CLUSTER, (request, session) => {
  if (request.endpointType === CONTROLLER_ENDPOINTS)
    return failure('MISMATCHED_ENDPOINT_TYPE', 'there are no controllers; use bootstrap.servers')
  if (request.endpointType !== BROKER_ENDPOINTS)
    return failure('UNSUPPORTED_ENDPOINT_TYPE', `there is no endpoint type ${request.endpointType}`)
  const brokers = new Brokers(session)
  const fenced = request.includeFencedBrokers ? brokers.downNodes() : []
  return {
    clusterId: session.broker.identity.clusterId,
    controllerId: brokers.controllerId,
    brokers: [...brokers.nodes(), ...fenced].map((node) => ({
      brokerId: node.nodeId,
      isFenced: fenced.includes(node),
      ...node,
    })),
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? authorizedOperations(session, 'cluster')
      : undefined,
  }
})
