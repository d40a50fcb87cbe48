export const ADD_OFFSETS_TO_TXN = {
  name: 'AddOffsetsToTxn',
  key: 25,
  versions: [0, 4],
  flexibleFrom: 3,
  request: {
    transactionalId: 'string',
    producerId: 'int64',
    producerEpoch: 'int16',
    groupId: 'string',
  },
  response: { throttleTimeMs: 'int32', errorCode: 'int16' },
} as const
