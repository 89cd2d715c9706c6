/** The boxes in the picture of the cluster: clients, brokers with their logs, and controllers. */

import { byName } from './scene.js';

/**
 * @typedef {{ x: number, y: number, w: number, h: number }} Box
 * @typedef {import('./scene.js').Replica} Replica
 * @typedef {{ from: number, cells: number, per: number }} Offsets `per` is the number of records in a cell.
 */

/** About the width of a character. */
const LETTER = 6.9;
const ROLE_SIGNS = { leader: '★', 'in sync': '✓', eligible: '◇', 'not in sync': '✗', copy: '' };
const PROCESS_WORDS = { up: '', down: '✖ down', paused: '❚❚ paused', absent: 'not started' };

/**
 * An element of a drawing. Texts become text nodes, never markup.
 * @param {string} name @param {Record<string, string | number>} attributes @param {(Node | string)[]} children
 */
export function shape(name, attributes, ...children) {
  const made = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, String(value));
  made.append(...children);
  return made;
}

/**
 * A text that is shortened to `space`.
 * @param {string} text @param {number} x @param {number} y @param {number} space
 */
export function words(text, x, y, space, look = '') {
  const most = Math.max(2, Math.floor(space / LETTER));
  const isLong = text.length > most;
  return shape(
    'text',
    { x, y, class: look },
    ...(isLong ? [`${text.slice(0, most - 1)}…`, shape('title', {}, text)] : [text]),
  );
}

/** @param {Box} box @param {string} look @param {SVGElement[]} content */
function card({ x, y, w, h }, look, ...content) {
  return shape(
    'g',
    { class: `card ${look}`, transform: `translate(${x} ${y})` },
    shape('rect', { width: w, height: h, rx: 6 }),
    ...content,
  );
}

/** @param {import('./scene.js').Controller} one @param {Box} box */
export function controllerCard({ name, process, role, epoch, isObserver, version }, box) {
  const isActive = role === 'active' && process !== 'down';
  const lines = [
    PROCESS_WORDS[process] || (isActive ? '★ active' : isObserver ? 'not a voter' : role),
    [version, process === 'down' || epoch < 0 ? '' : `epoch ${epoch}`].filter(Boolean).join(' · '),
  ];
  return card(
    box,
    `${process} ${isActive ? 'leads' : ''}`,
    words(name, 7, 16, box.w - 6, 'name'),
    words(lines[0], 7, 31, box.w - 6, process === 'up' ? '' : 'alarm'),
    ...(box.h > 48 ? [words(lines[1], 7, 46, box.w - 6, 'soft')] : []),
  );
}

/** @param {import('./scene.js').Client} one @param {Box} box */
export function clientCard({ name, process, partitions }, box) {
  const topics = new Set(partitions.map((partition) => partition.replace(/-\d+$/, '')));
  const numbers = [...partitions].sort(byName).map((partition) => partition.replace(/.*-/, ''));
  const owned = topics.size === 1 ? `reads ${numbers.join(' ')}` : `reads ${partitions.length} parts`;
  const note = PROCESS_WORDS[process] || (partitions.length ? owned : name.startsWith('member') ? 'reads nothing' : '');
  return card(
    box,
    process,
    shape('title', {}, partitions.join(', ')),
    words(name, 7, note ? 15 : box.h / 2 + 4, box.w - 6, 'name'),
    words(
      note,
      7,
      29,
      box.w + 4,
      process === 'down' || process === 'paused' ? 'alarm' : partitions.length ? '' : 'soft',
    ),
  );
}

/**
 * @param {import('./scene.js').Broker} one @param {Box} box
 * @param {Replica[]} all The replicas of all brokers. @param {number} cut The number of its links that are cut.
 */
export function brokerCard({ name, process, standing, replicas, version }, box, all, cut) {
  const partitions = [...new Set(all.map(({ partition }) => partition))].sort(byName);
  const row = (box.h - 21) / Math.max(1, partitions.length);
  const status = [
    PROCESS_WORDS[process],
    standing && `⊘ ${standing}`,
    cut ? `✂ ${cut} ${cut > 1 ? 'links' : 'link'}` : '',
  ]
    .filter(Boolean)
    .join('  ');
  const rows = replicas.map((replica) => {
    const others = all.filter(({ partition }) => partition === replica.partition);
    const y = 19 + row * partitions.indexOf(replica.partition);
    return replicaRow(replica, others, { x: 7, y, w: box.w - 14, h: row }, partitions.length > 1);
  });
  if (!replicas.length)
    rows.push(words(partitions.length === 1 ? `no replica of ${partitions[0]}` : 'no replicas', 7, 31, box.w, 'soft'));
  const look = `${process} ${replicas.some(({ role }) => role === 'leader') ? 'leads' : ''}`;
  return card(
    box,
    look,
    words(name, 7, 15, 90, 'name'),
    ...(version ? [words(version, 78, 15, 110, 'soft')] : []),
    words(status, box.w - 7, 15, box.w - (version ? 125 : 80), 'alarm end'),
    ...rows,
  );
}

/**
 * The offsets that show the ends of some logs, and what was removed from them.
 * @param {Replica[]} replicas @param {number} cells @returns {Offsets}
 */
function offsetsOf(replicas, cells) {
  const last = Math.max(...replicas.map(({ log }) => Math.max(log.end, log.removed?.to ?? 0)));
  const first = Math.min(...replicas.map(({ log }) => log.end));
  const per = 2 ** Math.max(0, Math.ceil(Math.log2((last - first + 1) / (cells * 0.7))));
  // The window moves in steps, so that the logs are seen to grow.
  const step = Math.ceil(cells / 4) * per;
  return { from: Math.max(0, Math.ceil((last + 1) / step) * step - cells * per), cells, per };
}

/** @param {Replica} replica @param {Replica[]} others @param {Box} box @param {boolean} isNamed */
function replicaRow(replica, others, { x, y, w, h }, isNamed) {
  const { partition, role, epoch, log } = replica;
  const [isTall, title] = [h >= 40, `${ROLE_SIGNS[role]} ${role}`];
  const look = role === 'leader' ? 'name' : role === 'not in sync' ? 'alarm' : '';
  const indent = isTall ? 0 : 92 + (isNamed ? 64 : 0);
  const strip = isTall
    ? { x, y: y + 24, w, h: Math.min(22, h - 34) }
    : { x: x + indent, y: y + 3, w: w - indent - 44, h: Math.min(16, h - 6) };
  const line = isTall ? y + 15 : strip.y + strip.h / 2 + 4;
  const cells = Math.max(4, Math.floor(strip.w / (isTall ? 11 : 8)));
  const longest = Math.max(...others.map((other) => other.log.end));
  const isNear = longest - log.end <= 5 * cells;
  // All replicas have one scale, so that a shorter log has a shorter bar.
  const offsets = offsetsOf(others, cells);
  const long = `${isNamed ? `${partition}: ` : ''}${title}${role === 'leader' ? `, epoch ${epoch}` : ''}`;
  const texts = isTall
    ? [words(long, x, line, w - 60, look)]
    : [words(isNamed ? partition : '', x, line, 64), words(title, x + indent - 92, line, 96, look)];
  const behind = isNear ? '' : isTall ? `${longest - log.end} behind, ` : '◂';
  const end = words(`${behind}${isTall ? 'end ' : ''}${log.end}`, x + w, line, w, 'soft end');
  const scale =
    isTall && offsets.per > 1
      ? [words(`cells of ${offsets.per} records`, x + w, strip.y + strip.h + 10, w, 'soft small end')]
      : [];
  if (isTall && (log.local ?? 0) > log.start)
    scale.push(words(`on disk from ${log.local}`, x, strip.y + strip.h + 10, w, 'soft small'));
  const hint = shape(
    'title',
    {},
    `${partition}: log end ${log.end}, high watermark ${log.high}, ${offsets.per} in a cell`,
  );
  return shape('g', { class: 'replica' }, hint, ...texts, end, ...scale, ...logCells(replica, offsets, strip));
}

/**
 * The end of a log. A cell is filled below the high watermark, and crossed out if it was removed.
 * @param {Replica} replica @param {Offsets} offsets @param {Box} box
 */
function logCells({ log, lost }, { from, cells, per }, { x, y, w, h }) {
  const size = w / cells;
  const shapes = [shape('rect', { x, y, width: w, height: h, class: 'track' })];
  for (let index = 0; index < cells; index++) {
    const [left, first, end] = [x + index * size, from + index * per, from + (index + 1) * per];
    const cell = { x: left + 1, y: y + 1, width: size - 2.5, height: h - 2 };
    const part = log.parts.filter((part) => part.from < end && first < part.to).at(-1);
    if (log.removed && log.removed.from < end && first < log.removed.to) {
      const d = `M${cell.x} ${y + 2}l${cell.width} ${h - 4}m0 ${4 - h}l${-cell.width} ${h - 4}`;
      shapes.push(shape('path', { d, class: 'removed' }));
    } else if (part && log.start < end) {
      const state = first < (log.local ?? 0) ? 'remote' : Math.min(end, log.end) <= log.high ? 'committed' : '';
      const look = `cell e${Math.max(0, part.epoch) % 6} ${state}`;
      shapes.push(shape('rect', { ...cell, class: look }));
      if (lost.some((offset) => first <= offset && offset < end)) {
        shapes.push(shape('text', { x: left + size / 2 - 0.3, y: y + h / 2 + 4, class: 'alarm middle halo' }, '!'));
      }
      if (part.from >= first && part !== log.parts[0]) {
        shapes.push(shape('path', { d: `M${left} ${y - 3}v${h + 6}`, class: 'edge' }));
      }
    }
  }
  return shapes;
}

/** The height of one partition in the card of the store. */
export const STORE_ROW = 32;

/**
 * The segments in the object store, over the whole length of their log. An unfinished copy is hollow.
 * @param {import('./scene.js').Stored[]} store @param {Box} box @param {Replica[]} replicas
 */
export function storeCard(store, box, replicas) {
  const rows = store.flatMap(({ partition, segments }, index) => {
    const [y, width] = [20 + STORE_ROW * index, box.w - 14];
    const parts = segments.flatMap(({ parts, isFinished }) => parts.map((part) => ({ ...part, isFinished })));
    const first = Math.min(...parts.map(({ from }) => from));
    const ends = replicas.filter((one) => one.partition === partition).map(({ log }) => log.end);
    const scale = width / (Math.max(...parts.map(({ to }) => to), ...ends) - first);
    const cells = parts.map(({ from, to, epoch, isFinished }) => {
      const place = { x: 8 + (from - first) * scale, y: y + 1, width: Math.max(1, (to - from) * scale - 3), height: 13 };
      const hint = shape('title', {}, `offsets ${from} to ${to - 1}, epoch ${epoch}`);
      return shape('rect', { ...place, class: `cell e${epoch % 6} ${isFinished ? 'committed' : ''}` }, hint);
    });
    const track = shape('rect', { x: 7, y, width, height: 15, class: 'track' });
    return [track, ...cells, words(storedText({ partition, segments }), 7, y + 26, box.w * 1.2, 'soft small')];
  });
  return card(box, 'store', words('object store', 7, 15, box.w, 'name'), ...rows);
}

/** @param {import('./scene.js').Stored} stored */
export function storedText({ partition, segments }) {
  const parts = segments.filter(({ isFinished }) => isFinished).flatMap(({ parts }) => parts);
  if (!parts.length) return `${partition}: no segment`;
  const [first, end] = [Math.min(...parts.map(({ from }) => from)), Math.max(...parts.map(({ to }) => to))];
  return `${partition}: offsets ${first} to ${end - 1}`;
}
