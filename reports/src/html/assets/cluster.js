/** The picture of the cluster: clients on the left, brokers in the middle, controllers on the right, and messages on their links. */

import { STORE_ROW, brokerCard, clientCard, controllerCard, shape, storeCard, storedText, words } from './cards.js';
import { element } from './older.js';
import { prefersStill } from './player.js';
import { CLIENTS } from './scene.js';

/**
 * @typedef {import('./scene.js').Scene} Scene
 * @typedef {import('./cards.js').Box & { column: number, name: string }} Place
 * @typedef {(names: string[], event: Event) => void} OnChoose Gets the name of a node, or both ends of a link.
 */

const [CLIENT, BROKER, CONTROLLER] = [0, 1, 2];
const MOST_CLIENTS = 10;
/** With more faulty links, only those are drawn that would carry messages. */
const MOST_BAD_LINKS = 14;
/** The letter of each kind of message, its name, and the columns of its sender and its receiver. @type {Record<string, [string, string, number[], number]>} */
const KINDS = {
  produce: ['P', 'produce', [CLIENT], BROKER],
  fetch: ['F', 'fetch', [BROKER, CLIENT], BROKER],
  'broker-heartbeat': ['H', 'heartbeat', [BROKER], CONTROLLER],
  'member-heartbeat': ['H', 'heartbeat', [CLIENT], BROKER],
  vote: ['V', 'vote', [CONTROLLER], CONTROLLER],
  'isr-change': ['I', 'ISR change', [BROKER], CONTROLLER],
  join: ['J', 'join a group', [CLIENT], BROKER],
  service: ['S', 'between services', [CLIENT], CLIENT],
  'metadata-fetch': ['', 'metadata', [CONTROLLER, BROKER], CONTROLLER],
};

/**
 * The start, the control point and the end of the link between two boxes.
 * @param {Place} a @param {Place} b @returns {number[][]}
 */
function route(a, b) {
  if (a.column > b.column) return route(b, a).reverse();
  if (a.column < b.column) {
    const [from, to] = [
      [a.x + a.w, a.y + a.h * (a.column === BROKER ? 0.35 : 0.5)],
      [b.x, b.y + b.h / 2],
    ];
    return [from, [(from[0] + to[0]) / 2, (from[1] + to[1]) / 2], to];
  }
  const [x, from, to] = [a.x + a.w, a.y + a.h * 0.65, b.y + b.h * 0.65];
  const bulge = Math.min(a.column === BROKER ? 100 : 60, 14 + Math.abs(to - from) / 3.5);
  return [
    [x, from],
    [x + bulge, (from + to) / 2],
    [x, to],
  ];
}

/** @param {number[][]} path */
const curve = ([from, control, to]) => `M${from}Q${control} ${to}`;

/** @param {number[][]} path @param {number} share */
function along([from, control, to], share) {
  return [0, 1].map(
    (axis) => (1 - share) ** 2 * from[axis] + 2 * share * (1 - share) * control[axis] + share ** 2 * to[axis],
  );
}

/** @param {string} kind @param {boolean} isResponse @param {number} x @param {number} y */
function messageSign(kind, isResponse, x, y) {
  const letter = KINDS[kind][0];
  const attributes = { class: `message ${kind} ${isResponse ? 'response' : ''}`, transform: `translate(${x} ${y})` };
  return shape(
    'g',
    attributes,
    shape('circle', { r: letter ? 8 : 3 }),
    shape('text', { y: 3.7, class: 'middle' }, letter),
  );
}

/** What the signs of the picture mean. @param {(feature: string) => boolean} has */
export function clusterLegend(has) {
  /** @type {(text: string, sign: SVGElement) => HTMLElement} */
  const item = (text, sign) =>
    element('span', {}, shape('svg', { viewBox: '-9 -9 18 18', class: 'cluster' }, sign), text);
  /** @type {(look: string) => SVGElement} */
  const cell = (look) => shape('rect', { x: -4, y: -7, width: 8, height: 14, class: `cell e0 ${look}` });
  const kinds = Object.keys(KINDS).filter((kind) => kind !== 'member-heartbeat' && has(kind));
  const rare = {
    store: item('only in the object store', cell('remote')),
    removed: item('removed', shape('path', { d: 'M-4-6l8 12m0-12l-8 12', class: 'removed' })),
    epochs: item('next leader epoch', shape('path', { d: 'M0-8v16', class: 'edge' })),
    lost: element('span', {}, '! acknowledged, lost later'),
    cut: element('span', {}, '✂ cut link'),
    slow: element('span', {}, '≈ slow or lossy link'),
  };
  return element(
    'p',
    { className: 'legend' },
    ...kinds.map((kind) => item(KINDS[kind][1], messageSign(kind, false, 0, 0))),
    item('hollow: a response', messageSign('fetch', true, 0, 0)),
    element('span', {}, '(a sample, slowed down)'),
    item('committed record', cell('committed')),
    item('not yet committed', cell('')),
    ...Object.entries(rare).flatMap(([feature, sign]) => (has(feature) ? [sign] : [])),
  );
}

export class ClusterPicture {
  /** @param {OnChoose} [onChoose] Makes nodes and links buttons. */
  constructor(onChoose) {
    this.onChoose = onChoose;
    this.layers = { still: shape('g', {}), messages: shape('g', {}), buttons: shape('g', {}) };
    this.root = shape('svg', { class: 'cluster', role: onChoose ? 'group' : 'img' }, ...Object.values(this.layers));
    /** @type {Place[]} */
    this.places = [];
    /** The ends of the links that are drawn. @type {Place[][]} */
    this.linked = [];
    /** What the layers show, as JSON. */
    this.drawn = { still: '', buttons: '' };
  }

  /** @param {Scene} scene @param {import('./scene.js').Flight[]} flights */
  draw(scene, flights) {
    const width = Math.max(620, this.root.clientWidth);
    const key = JSON.stringify([width, scene]);
    if (key !== this.drawn.still) this.#drawStill(scene, width);
    this.drawn.still = key;
    const isStill = prefersStill();
    const signs = flights.flatMap(({ from, to, kind, isResponse, isLost, share }) => {
      const [, , senders, receiver] = KINDS[kind];
      const [client, server] = isResponse ? [to, from] : [from, to];
      const [a, b] = [senders.map((column) => this.#find(column, client)).find(Boolean), this.#find(receiver, server)];
      if (!a || !b) return [];
      const isLinked = this.linked.some((ends) => ends.includes(a) && ends.includes(b));
      // On any other link, it is about a partition that is not shown.
      if (!isLinked && !scene.showsAll && (kind === 'produce' || kind === 'fetch')) return [];
      const path = isResponse ? route(b, a) : route(a, b);
      const [x, y] = along(path, isStill ? 0.3 : 0.06 + share * (isLost ? 0.36 : 0.88));
      return [
        ...(isLinked ? [] : [shape('path', { d: curve(path), class: 'link' })]),
        messageSign(kind, isResponse, x, y),
      ];
    });
    this.layers.messages.replaceChildren(...signs);
  }

  /** @param {number} column @param {string} name */
  #find(column, name) {
    return this.places.find((place) => place.column === column && place.name === name);
  }

  /** Gives each host its box, and returns the height of the picture. @param {Scene} scene @param {number} width */
  #arrange({ clients, brokers, controllers }, width) {
    const [side, gap] = [Math.min(124, width * 0.17), width * 0.1];
    const height = Math.max(350, 24 + 41 * Math.max(brokers.length, controllers.length));
    const rows = Math.max(
      1,
      new Set(brokers.flatMap(({ replicas }) => replicas.map(({ partition }) => partition))).size,
    );
    /** @type {(column: number, hosts: { name: string }[], x: number, w: number, most: number) => Place[]} */
    const stack = (column, hosts, x, w, most) => {
      const room = (height - 22) / hosts.length;
      const h = Math.min(most, room - 3);
      return hosts.map(({ name }, index) => ({ column, name, x, w, h, y: 21 + room * index + (room - h) / 2 }));
    };
    this.places = [
      ...stack(CLIENT, clients.slice(0, MOST_CLIENTS), 1, side, 36),
      ...stack(BROKER, brokers, side + gap * 0.8, width - 2 * side - 2 * gap - 30, Math.max(84, 24 + 25 * rows)),
      ...stack(CONTROLLER, controllers, width - side - 30, side - 10, 54),
    ];
    return height;
  }

  /** The links that carry messages about what is shown, and those with a fault. @param {Scene} scene */
  #links({ clients, brokers, controllers, links }) {
    /** `undefined` unless the client is a service. @type {(client: Place, server: Place) => boolean | undefined} */
    const calls = (client, server) => clients.find(({ name }) => name === client.name)?.peers?.includes(server.name);
    /** @type {(place: Place) => string} */
    const end = ({ column, name }) => (column === CLIENT ? CLIENTS : name);
    /** @type {(name: string) => boolean} */
    const leads = (name) => replicas(name).some(({ role }) => role === 'leader');
    /** @type {(name: string) => import('./scene.js').Replica[]} */
    const replicas = (name) => brokers.find((one) => one.name === name)?.replicas ?? [];
    /** @type {(leader: string, follower: string) => boolean} */
    const follows = (leader, follower) =>
      replicas(leader).some(
        ({ role, partition }) => role === 'leader' && replicas(follower).some((one) => one.partition === partition),
      );
    const all = this.places.flatMap((a, index) => this.places.slice(index + 1).map((b) => [a, b]));
    const pairs = all
      .filter(([a, b]) => b.column - a.column < 2 && a.name !== b.name)
      .filter(([a, b]) => (b.column === CLIENT ? calls(a, b) || calls(b, a) : calls(a, b) !== false))
      .map(([a, b]) => {
        const faults = links.filter(
          ({ from, to }) => (from === end(a) && to === end(b)) || (from === end(b) && to === end(a)),
        );
        const isActive = controllers.some(
          ({ name, role, process }) => name === b.name && role === 'active' && process !== 'down',
        );
        const amongBrokers = a.column === CLIENT ? (calls(a, b) ?? leads(b.name)) : follows(a.name, b.name) || follows(b.name, a.name);
        const isUsed = b.column === BROKER ? amongBrokers : a.column === b.column || isActive;
        return { a, b, names: [end(a), end(b)], faults, isUsed };
      });
    const isFew = pairs.filter(({ faults }) => faults.length).length <= MOST_BAD_LINKS;
    return pairs.filter(({ faults, isUsed }) => isUsed || (isFew && faults.length));
  }

  /** @param {Scene} scene @param {number} width */
  #drawStill(scene, width) {
    const { clients, brokers, controllers, store = [] } = scene;
    const height = this.#arrange(scene, width);
    const links = this.#links(scene).map((link) => ({ ...link, path: route(link.a, link.b) }));
    this.linked = links.map(({ a, b }) => [a, b]);
    const lines = links.flatMap(({ path, faults }) => {
      const cuts = faults.filter(({ isCut }) => isCut);
      const look = cuts.length ? 'cut' : faults.length ? 'slow' : '';
      const line = shape('path', { d: curve(path), class: `link ${look}` });
      if (!look) return [line];
      const [x, y] = along(path, 0.5);
      const title = (cuts.length ? cuts : faults).map(({ from, to }) => `${look}: from ${from} to ${to}`).join('\n');
      return [
        line,
        shape(
          'text',
          { x, y: y + 5, class: `sign middle ${look}` },
          cuts.length ? '✂' : '≈',
          shape('title', {}, title),
        ),
      ];
    });
    const replicas = brokers.flatMap((broker) => broker.replicas);
    /** @type {(name: string) => number} */
    const cut = (name) =>
      new Set(
        scene.links
          .filter((one) => one.isCut && [one.from, one.to].includes(name))
          .flatMap(({ from, to }) => [from, to]),
      ).size;
    const [left, middle, right] = [CLIENT, BROKER, CONTROLLER].map((column) =>
      this.places.filter((place) => place.column === column),
    );
    const more = clients.length - left.length;
    const shown = new Set(replicas.map(({ partition }) => partition));
    const x = middle[0]?.x ?? 0;
    const below = { x, y: height, w: middle[0]?.w ?? width, h: store.length && 20 + STORE_ROW * store.length };
    this.layers.still.replaceChildren(
      words(more > 0 ? `Clients (${more} more)` : 'Clients', 1, 12, x, 'soft'),
      words(shown.size === 1 ? `Brokers · ${[...shown][0]}` : 'Brokers', x, 12, (right[0]?.x ?? width) - x, 'soft'),
      words('Controllers', right[0]?.x ?? width, 12, 99, 'soft'),
      ...lines,
      ...left.map((place, index) => clientCard(clients[index], place)),
      ...middle.map((place, index) => brokerCard(brokers[index], place, replicas, Math.max(0, cut(place.name) - 1))),
      ...right.map((place, index) => controllerCard(controllers[index], place)),
      ...(store.length ? [storeCard(store, below, replicas)] : []),
    );
    this.root.setAttribute('viewBox', `0 0 ${width} ${height + (below.h && below.h + 2)}`);
    const roles = brokers.map((one) => {
      const parts = [
        one.process,
        one.standing,
        ...one.replicas.map(({ partition, role }) => `${partition} ${role}`),
      ];
      return `${one.name}: ${parts.filter(Boolean).join(', ')}`;
    });
    this.root.ariaLabel = [
      ...roles,
      ...store.map((one) => `object store: ${storedText(one)}`),
      ...controllers.map(
        (one) => `${one.name}: ${one.process === 'up' ? one.role : one.process}${one.isObserver ? ', not a voter' : ''}`,
      ),
    ].join('; ');
    this.#drawButtons([
      ...links.map(({ names, path }) => ({ names, d: curve(path) })),
      ...[...middle, ...right].map(({ name, x, y, w, h }) => ({ names: [name], d: `M${x} ${y}h${w}v${h}h${-w}z` })),
    ]);
  }

  /** They stay while only the logs change, so that they keep the focus and their clicks. @param {{ names: string[], d: string }[]} targets */
  #drawButtons(targets) {
    const [{ onChoose }, key] = [this, JSON.stringify(targets)];
    if (!onChoose || key === this.drawn.buttons) return;
    this.drawn.buttons = key;
    const focused = document.activeElement?.getAttribute('aria-label');
    const buttons = targets.map(({ names, d }) => {
      const title = names.length > 1 ? `Link between ${names.join(' and ')}` : names[0];
      // The keyboard reaches links through the menus of their nodes.
      const look = names.length > 1 ? { class: 'button wire' } : { class: 'button', tabindex: 0 };
      const button = shape('path', { d, role: 'button', 'aria-label': title }, shape('title', {}, title));
      for (const [name, value] of Object.entries(look)) button.setAttribute(name, String(value));
      button.onclick = (event) => onChoose(names, event);
      button.onkeydown = (event) => {
        if (event.key !== 'Enter' && event.key !== ' ') return;
        event.preventDefault();
        onChoose(names, event);
      };
      return button;
    });
    this.layers.buttons.replaceChildren(...buttons);
    buttons.find((button) => button.getAttribute('aria-label') === focused)?.focus();
  }
}
