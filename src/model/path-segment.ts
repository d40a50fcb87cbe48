// A name as a segment of a URL's path. URL parsers remove the segments `.` and `..`, even if they are
// percent-encoded, so these get a comma in front. The comma of any other name is percent-encoded.

export function toPathSegment(name: string): string {
  return name === '.' || name === '..' ? `,${name}` : encodeURIComponent(name)
}

/** Throws a URIError. */
export function fromPathSegment(segment: string): string {
  return segment === ',.' || segment === ',..' ? segment.slice(1) : decodeURIComponent(segment)
}
