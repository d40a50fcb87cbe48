// The errors of the object store and of backups. errors.ts adds them to the catalogue.

export const OBJECT_STORE_ERRORS = {
  OBJECT_STORE_UNAVAILABLE: {
    number: 130,
    retriable: true,
    meaning: 'the object store cannot be reached or has refused a request',
    hint: 'check the store and its credentials: see docs/operate/object-storage.md',
  },
  OBJECT_STORE_MISCONFIGURED: {
    number: 131,
    retriable: false,
    meaning: "the broker has no object store, or one that is not this cluster's",
    hint: 'give every broker the same object_store_url, which no other cluster uses',
  },
  UNKNOWN_BACKUP: {
    number: 132,
    retriable: false,
    meaning: 'there is no such backup, or no such running backup or restore',
    hint: 'list the backups with eg-cli list-backups, and --from for those of another cluster',
  },
  BACKUP_IN_USE: {
    number: 135,
    retriable: false,
    meaning: 'a restore is reading the backup',
    hint: 'wait for the restore to end, or stop it',
  },
} as const
