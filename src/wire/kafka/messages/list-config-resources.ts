export const LIST_CONFIG_RESOURCES = {
  name: 'ListConfigResources',
  key: 74,
  versions: [0, 1],
  flexibleFrom: 0,
  request: { resourceTypes: 'int8[] 1+' },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16',
    configResources: ['[]', { resourceName: 'string', resourceType: 'int8 1+ default=16' }],
  },
} as const
