/**
 * The address holds the run: `#seed=…&challenge=…&prevent=1&scenario=…`. The scenario is gzip in base64url.
 * As in a report's address, `&t=14.000s&p=orders-0&v=election` adds the moment, the partition and the view.
 */

/** @typedef {{ time?: number, partition?: string, view?: string }} Viewpoint */

/** Of a link, and of its unpacked scenario. */
const MOST_BYTES = 32 * 1024;
const TOO_LARGE = 'This link is too large. The playground takes at most 32 KiB.';

/** @param {import('./engine.js').Answer} answer */
export async function fragmentOf({ scenario, seed, challenge, prevent }) {
  const packed = await new Response(
    new Blob([scenario]).stream().pipeThrough(new CompressionStream('gzip')),
  ).arrayBuffer();
  const text = btoa(String.fromCharCode(...new Uint8Array(packed)));
  const safe = text.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
  return `#${new URLSearchParams({ seed, ...(challenge && { challenge }), ...(prevent && { prevent: '1' }), scenario: safe })}`;
}

/** @param {Required<Viewpoint>} viewpoint */
export function viewpointSuffix({ time, partition, view }) {
  return `&${new URLSearchParams({ t: `${(Math.floor(time / 1000) / 1000).toFixed(3)}s`, p: partition, v: view })}`;
}

/** The time is the end of its millisecond, so that everything within it has happened. @param {string} fragment @returns {Viewpoint} */
export function viewpointOf(fragment) {
  const fields = new URLSearchParams(fragment.slice(1));
  const seconds = /^(\d+(\.\d+)?)s$/.exec(fields.get('t') ?? '')?.[1];
  const time = seconds === undefined ? undefined : Math.round(Number(seconds) * 1000) * 1000 + 999;
  return { time, partition: fields.get('p') ?? undefined, view: fields.get('v') ?? undefined };
}

/** Stops after the limit, because a few bytes can unpack to many. @param {string} text */
async function unpackScenario(text) {
  const packed = Uint8Array.from(atob(text.replaceAll('-', '+').replaceAll('_', '/')), (char) => char.charCodeAt(0));
  const reader = new Blob([packed]).stream().pipeThrough(new DecompressionStream('gzip')).getReader();
  let all = new Blob();
  while (all.size <= MOST_BYTES) {
    const { value } = await reader.read();
    if (!value) break;
    all = new Blob([all, value]);
  }
  return all;
}

/** @param {string} fragment @returns {Promise<import('./engine.js').Question>} */
export async function questionOf(fragment) {
  if (fragment.length > MOST_BYTES) throw new Error(TOO_LARGE);
  const fields = new URLSearchParams(fragment.slice(1));
  const [seed, challenge, packed] = ['seed', 'challenge', 'scenario'].map((name) => fields.get(name));
  if (packed === null) return { seed, challenge };

  const scenario = await unpackScenario(packed).catch(() => {
    throw new Error('This link is damaged. It may have been cut off.');
  });
  if (scenario.size > MOST_BYTES) throw new Error(TOO_LARGE);
  const part = fields.has('prevent') && { prevent: true };
  return { seed, challenge, ...part, scenario: await scenario.text(), is_from_link: true };
}
