const TOPIC_PARTITIONS = { topicId: 'uuid', partitions: 'int32[]' } as const

export const CONSUMER_GROUP_HEARTBEAT = {
  name: 'ConsumerGroupHeartbeat',
  key: 68,
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    groupId: 'string',
    memberId: 'string',
    memberEpoch: 'int32',
    instanceId: 'string?',
    rackId: 'string?',
    rebalanceTimeoutMs: 'int32 default=-1',
    subscribedTopicNames: 'string[]?',
    subscribedTopicRegex: 'string? 1+',
    serverAssignor: 'string?',
    topicPartitions: ['[]?', TOPIC_PARTITIONS],
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16',
    errorMessage: 'string?',
    memberId: 'string?',
    memberEpoch: 'int32',
    heartbeatIntervalMs: 'int32',
    assignment: ['{}?', { topicPartitions: ['[]', TOPIC_PARTITIONS] }],
  },
} as const
