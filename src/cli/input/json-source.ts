// Takes parts of valid JSON as they are written, because JSON.parse rounds large numbers.

/** The index after the string that starts at `open`. */
function endOfString(json: string, open: number): number {
  let at = open + 1
  while (json[at] !== '"') at += json[at] === '\\' ? 2 : 1
  return at + 1
}

/** Removes the white space outside strings, so that a value is one line. */
export function compact(json: string): string {
  const parts: string[] = []
  for (let at = 0; at < json.length; ) {
    const quote = json.indexOf('"', at)
    const open = quote < 0 ? json.length : quote
    const end = quote < 0 ? open : endOfString(json, open)
    parts.push(json.slice(at, open).replace(/\s+/g, ''), json.slice(open, end))
    at = end
  }
  return parts.join('')
}

/** The compact text of a member of a JSON object. Of repeated names, the last one counts. */
export function memberSource(object: string, name: string): string | undefined {
  let found: string | undefined
  let depth = 0
  let start = 0
  let colon = -1
  for (let at = 0; at < object.length; at++) {
    const c = object[at]
    if (c === '"') at = endOfString(object, at) - 1
    else if (c === ':' && depth === 1) colon = at
    else if (c === '{' || c === '[') start = ++depth === 1 ? at + 1 : start
    else if (c === ',' ? depth === 1 : (c === '}' || c === ']') && --depth === 0) {
      if (colon > start && JSON.parse(object.slice(start, colon)) === name)
        found = object.slice(colon + 1, at)
      start = at + 1
    }
  }
  return found === undefined ? undefined : compact(found)
}
