/* What runs in a lab guest: it counts ticks on the console, dirties memory at a chosen rate, counts
   its boots on the first sector of its disk, and obeys the power button. With lab.check=1 it
   also knows what all of its memory has to contain, and checks that when a key is pressed.

   It needs no operating system. The guests are emulated, and a Linux kernel took 3 to 5 s of a core
   for each boot, which was half of what the labs cost. QEMU loads it as a Multiboot kernel. */
#include <stddef.h>
#include <stdint.h>

enum {
  PAGE = 4096,
  SECTOR = 512,
  MIB_PAGES = 256,
  FIRST_PAGE = 1024, /* 4 MiB: above this program */
  WAKES_PER_S = 20,
  PIT_HZ = 1193182,
  PM_TIMER_HZ = 3579545,
  PM_TIMER_MASK = 0xffffff,
};

/* I/O ports. SeaBIOS puts the power management of the PIIX4 at 0x600. */
enum {
  PIC1 = 0x20,
  PIC2 = 0xa0,
  PIT = 0x40,
  KEYBOARD = 0x60,
  CMOS = 0x70,
  SERIAL = 0x3f8,
  PCI = 0xcf8,
  PM_STATUS = 0x600,
  PM_ENABLE = 0x602,
  PM_CONTROL = 0x604,
  PM_TIMER = 0x608,
  POWER_BUTTON = 0x100,
  POWER_OFF = 0x2000,
};

/* The Multiboot header has to be in the first 8 KiB of the file. The linker puts this section first. */
asm(".pushsection .text.unlikely; .balign 4; .long 0x1badb002, 2, -(0x1badb002 + 2); .popsection");

struct boot_information {
  uint32_t flags, lower_kib, upper_kib, boot_device;
  const char *command_line;
};

static void out8(uint16_t port, uint8_t value) { asm volatile("outb %0, %1" ::"a"(value), "Nd"(port)); }
static void out16(uint16_t port, uint16_t value) { asm volatile("outw %0, %1" ::"a"(value), "Nd"(port)); }
static void out32(uint16_t port, uint32_t value) { asm volatile("outl %0, %1" ::"a"(value), "Nd"(port)); }
static uint8_t in8(uint16_t port) {
  uint8_t value;
  asm volatile("inb %1, %0" : "=a"(value) : "Nd"(port));
  return value;
}
static uint16_t in16(uint16_t port) {
  uint16_t value;
  asm volatile("inw %1, %0" : "=a"(value) : "Nd"(port));
  return value;
}
static uint32_t in32(uint16_t port) {
  uint32_t value;
  asm volatile("inl %1, %0" : "=a"(value) : "Nd"(port));
  return value;
}

/* ---- Text ---- */

static void put(char character) {
  while (!(in8(SERIAL + 5) & 0x20)) {
  }
  out8(SERIAL, character);
}

static void write(const char *text) {
  while (*text) put(*text++);
}

static char *decimal(uint32_t number, char *end) {
  *--end = 0;
  do *--end = '0' + number % 10;
  while (number /= 10);
  return end;
}

static void write_number(uint32_t number) {
  char digits[12];
  write(decimal(number, digits + sizeof digits));
}

/* What follows the key on the command line, up to the next blank. */
static const char *option(const char *line, const char *key) {
  for (; *line; line++) {
    const char *at = line, *wanted = key;
    while (*wanted && *at == *wanted) at++, wanted++;
    if (!*wanted) return at;
  }
  return "";
}

/* Thousandths of a number such as 0.5. */
static uint32_t thousandths(const char *text) {
  uint32_t value = 0, digits = 0;
  int after_point = 0;
  for (; (*text >= '0' && *text <= '9') || *text == '.'; text++) {
    if (*text == '.') after_point = 1;
    else if (digits < 3) value = value * 10 + *text - '0', digits += after_point;
  }
  for (; digits < 3; digits++) value *= 10;
  return value;
}

/* ---- Numbers that differ from boot to boot ---- */

static uint32_t state[2];

static uint32_t random_word(void) {
  uint32_t mixed = state[0] ^ state[0] << 10;
  state[0] = state[1];
  return state[1] = state[1] ^ state[1] >> 10 ^ mixed ^ mixed >> 13;
}

static void mix(uint32_t value) {
  state[0] = (state[0] ^ value) * 16777619 + 1;
  state[1] = (state[1] ^ state[0] >> 15) * 2246822519u + 1;
}

/* The guest's name, the time, and how long the firmware took. */
static void seed(const char *name) {
  while (*name && *name != ' ') mix(*name++);
  for (uint8_t field = 0; field < 10; field++) {
    out8(CMOS, field);
    mix(in8(CMOS + 1));
  }
  uint32_t low, high;
  asm volatile("rdtsc" : "=a"(low), "=d"(high));
  mix(low);
  mix(high);
}

static void make_boot_id(char *id) {
  for (int place = 0; place < 36; place++)
    id[place] = place == 8 || place == 13 || place == 18 || place == 23
                    ? '-'
                    : "0123456789abcdef"[random_word() >> 13 & 15];
  id[36] = 0;
}

/* ---- The disk: virtio 1.0, 4.1.4.8 (legacy interface) ---- */

enum { QUEUE_PAGES = 16, READ = 0, WRITE = 1, NEXT = 1, FROM_DEVICE = 2 };

struct descriptor {
  uint64_t address;
  uint32_t length;
  uint16_t flags, next;
};
static uint8_t queue[QUEUE_PAGES * PAGE] __attribute__((aligned(PAGE)));

static uint32_t pci_address(int device, int offset) { return 0x80000000u | device << 11 | offset; }

static uint32_t pci_read(int device, int offset) {
  out32(PCI, pci_address(device, offset));
  return in32(PCI + 4);
}

/* The I/O ports of the first virtio disk; 0 if there is none. */
static uint16_t find_disk(void) {
  for (int device = 0; device < 32; device++)
    if (pci_read(device, 0) == 0x10011af4) {
      uint32_t command = pci_read(device, 4) | 5; /* I/O ports, and access to memory */
      out32(PCI, pci_address(device, 4));
      out32(PCI + 4, command);
      return pci_read(device, 0x10) & ~3;
    }
  return 0;
}

/* Reads or writes the first sector; 0 if that failed. */
static int transfer(uint16_t disk, int direction, char *sector) {
  static struct {
    uint32_t type, reserved;
    uint64_t sector;
  } request;
  static volatile uint8_t status;
  out8(disk + 18, 0);
  out8(disk + 18, 3);
  out32(disk + 4, 0);
  out16(disk + 14, 0);
  uint32_t size = in16(disk + 12);
  uint32_t used_at = (size * 18 + 6 + PAGE - 1) / PAGE * PAGE;
  if (!size || used_at + size * 8 + 6 > sizeof queue) return 0;
  for (uint32_t byte = 0; byte < sizeof queue; byte++) queue[byte] = 0;

  struct descriptor *descriptors = (struct descriptor *)queue;
  volatile uint16_t *available = (volatile uint16_t *)(queue + size * 16);
  volatile uint16_t *used = (volatile uint16_t *)(queue + used_at);
  request.type = direction;
  status = 255;
  descriptors[0] = (struct descriptor){(uint32_t)&request, sizeof request, NEXT, 1};
  descriptors[1] = (struct descriptor){
      (uint32_t)sector, SECTOR, NEXT | (direction == READ ? FROM_DEVICE : 0), 2};
  descriptors[2] = (struct descriptor){(uint32_t)&status, 1, FROM_DEVICE, 0};
  out32(disk + 8, (uint32_t)queue / PAGE);
  out8(disk + 18, 7);
  asm volatile("" ::: "memory");
  available[1] = 1; /* the index; the first entry names descriptor 0 */
  asm volatile("" ::: "memory");
  out16(disk + 16, 0);
  while (used[1] == 0) asm volatile("pause" ::: "memory");
  return status == 0;
}

static uint32_t count_boot(void) {
  static char sector[SECTOR];
  uint16_t disk = find_disk();
  if (!disk || !transfer(disk, READ, sector)) return 0;
  uint32_t boots = thousandths(sector) / 1000 + 1;
  for (int byte = 0; byte < SECTOR; byte++) sector[byte] = 0;
  char digits[12], *from = decimal(boots, digits + sizeof digits), *to = sector;
  while (*from) *to++ = *from++;
  *to = '\n';
  return transfer(disk, WRITE, sector) ? boots : 0;
}

/* Counts on the disk, and says whether the number before was still there. */
static void count_write(void) {
  static uint32_t sector[SECTOR / 4], writes;
  uint32_t *stored = &sector[SECTOR / 8];
  uint16_t disk = find_disk();
  int kept = transfer(disk, READ, (char *)sector) && *stored == writes;
  *stored = ++writes;
  write(transfer(disk, WRITE, (char *)sector) && kept ? "DISK kept " : "DISK lost ");
  write_number(writes);
  write("\r\n");
}

/* ---- Memory that is checked ----

   The buffer is written in blocks of 1 MiB. A block that is cleared then fills at least one whole
   packet of QEMU's parallel streams, which has 128 pages. */

enum { MIB = MIB_PAGES * PAGE, PAGE_WORDS = PAGE / 4, MAX_BLOCKS = 4096, CLEARED = 0 };

static uint32_t blocks, generations[MAX_BLOCKS];
static uint32_t memory_end, sum_of_rest;
static uint32_t rewrites, clearings, damaged_pages, first_damage;

static uint32_t *page_of(uint32_t block, uint32_t page) {
  return (uint32_t *)((FIRST_PAGE + block * MIB_PAGES + page) * PAGE);
}

/* A third of the words are noise, so zstd shrinks it like the memory of a real server. */
static void make_page(uint32_t *words, uint32_t page, uint32_t generation) {
  uint32_t filler = generation == CLEARED ? 0 : (generation + page) * 2654435761u | 1;
  uint32_t noise = filler;
  for (uint32_t *end = words + PAGE_WORDS; words < end; words += 32) {
    for (int word = 0; word < 11; word++) {
      noise ^= noise << 13, noise ^= noise >> 17, noise ^= noise << 5;
      words[word] = noise;
    }
    for (int word = 11; word < 32; word++) words[word] = filler;
  }
}

static void write_block(uint32_t block, uint32_t generation) {
  generations[block] = generation;
  for (uint32_t page = 0; page < MIB_PAGES; page++) make_page(page_of(block, page), page, generation);
}

static void note_damage(uint32_t address) {
  if (!damaged_pages++) first_damage = address;
}

static void check_block(uint32_t block) {
  static uint32_t expected[PAGE_WORDS];
  for (uint32_t page = 0; page < MIB_PAGES; page++) {
    const volatile uint32_t *found = page_of(block, page);
    uint32_t difference = 0;
    make_page(expected, page, generations[block]);
    for (int word = 0; word < PAGE_WORDS; word++) difference |= found[word] ^ expected[word];
    if (difference) note_damage((uint32_t)found);
  }
}

/* Every fourth time, it clears a block that has content. It checks first, or it would hide damage. */
static void rewrite_a_block(void) {
  int clears = ++rewrites % 4 == 0;
  uint32_t block;
  do block = random_word() % blocks;
  while (clears && generations[block] == CLEARED);
  check_block(block);
  write_block(block, clears ? CLEARED : random_word() | 1);
  clearings += clears;
}

/* `noipa`: the compiler must not see that address 0 is read. */
__attribute__((noipa)) static uint32_t add_up(uint32_t sum, uint32_t from, uint32_t to) {
  for (; from < to; from += 4) sum = (sum << 5 | sum >> 27) * 16777619 + *(volatile uint32_t *)from;
  return sum;
}

/* All memory that never changes: only the buffer and this program's variables do. */
static uint32_t add_up_rest(void) {
  extern char __bss_start[], _end[];
  uint32_t sum = add_up(1, 0, (uint32_t)__bss_start & ~3);
  sum = add_up(sum, ((uint32_t)_end + 3) & ~3, (uint32_t)page_of(0, 0));
  return add_up(sum, (uint32_t)page_of(blocks, 0), memory_end);
}

static void fill_checked_memory(uint32_t buffer_mib, uint32_t upper_kib) {
  blocks = buffer_mib;
  memory_end = (1 + (upper_kib + 1023) / 1024) * MIB; /* with the firmware's tables */
  for (uint32_t block = 0; block < blocks; block++)
    write_block(block, block % 3 ? random_word() | 1 : CLEARED);
  sum_of_rest = add_up_rest();
}

static int is_key_pressed(void) { return in8(KEYBOARD + 4) & 1 && in8(KEYBOARD) < 0x80; }

static void write_field(const char *name, uint32_t value) {
  write(name);
  write_number(value);
}

/* The counts are those since the boot. */
static void check_memory(void) {
  for (uint32_t block = 0; block < blocks; block++) check_block(block);
  if (add_up_rest() != sum_of_rest) note_damage(0);
  write_field("MEMORY checked_mib=", memory_end / MIB);
  write_field(" clearings=", clearings);
  write_field(" damaged_pages=", damaged_pages);
  write_field(" first_damage=", first_damage);
  write("\r\n");
}

/* ---- Time ---- */

/* Acknowledges the timer; that it woke the processor is all that is wanted. A KVM that is
   implemented in software has no `iret` without paging. `ret $8` leaves interrupts off instead, which
   the main loop would do next. */
asm(".globl woken\nwoken: push %eax; mov $0x20, %al; out %al, $0x20; pop %eax; ret $8");
extern void woken(void);

static void start_timer(void) {
  static const uint64_t segments[3] __attribute__((aligned(8))) = {
      0, 0x00cf9a000000ffff, 0x00cf92000000ffff}; /* code and data, all of the memory */
  static uint64_t gates[0x21] __attribute__((aligned(8)));
  struct __attribute__((packed)) {
    uint16_t limit;
    uint32_t base;
  } table = {sizeof segments - 1, (uint32_t)segments};
  asm volatile("lgdt %0; ljmp $8, $1f; 1:" ::"m"(table));
  asm volatile("mov %0, %%ds; mov %0, %%es; mov %0, %%ss" ::"r"(16));
  uint32_t at = (uint32_t)woken;
  gates[0x20] = (uint64_t)((at & 0xffff0000) | 0x8e00) << 32 | 8 << 16 | (at & 0xffff);
  table.limit = sizeof gates - 1;
  table.base = (uint32_t)gates;
  asm volatile("lidt %0" ::"m"(table));

  static const uint8_t set_up[][2] = {/* interrupts from 0x20 on, only that of the timer */
      {PIC1, 0x11}, {PIC2, 0x11}, {PIC1 + 1, 0x20}, {PIC2 + 1, 0x28}, {PIC1 + 1, 4},
      {PIC2 + 1, 2}, {PIC1 + 1, 1}, {PIC2 + 1, 1}, {PIC1 + 1, 0xfe}, {PIC2 + 1, 0xff}};
  for (size_t step = 0; step < sizeof set_up / sizeof *set_up; step++)
    out8(set_up[step][0], set_up[step][1]);
  out8(PIT + 3, 0x34);
  out8(PIT, (PIT_HZ / WAKES_PER_S) & 255);
  out8(PIT, PIT_HZ / WAKES_PER_S >> 8);
}

/* Until its shutdown is over, the guest goes on ticking and writing. */
static void obey_power_button(uint32_t tick, uint32_t shutdown_s) {
  static uint32_t pressed_at;
  if (!(in16(PM_STATUS) & POWER_BUTTON)) return;
  if (!pressed_at) pressed_at = tick;
  if (tick < pressed_at + shutdown_s) return;
  write("LAB powering off\r\n");
  out16(PM_CONTROL, POWER_OFF);
}

__attribute__((used)) static void run(const struct boot_information *boot) {
  const char *line = boot->command_line, *name = option(line, "lab.name=");
  uint32_t pages = thousandths(option(line, "lab.buffer=")) / 1000 * MIB_PAGES;
  uint32_t pages_per_s = thousandths(option(line, "lab.dirty=")) * MIB_PAGES / 1000;
  uint32_t write_every_s = thousandths(option(line, "lab.write=")) / 1000;
  uint32_t shutdown_s = thousandths(option(line, "lab.shutdown=")) / 1000;
  int is_checked = *option(line, "lab.check=") == '1';
  char boot_id[37];

  out8(SERIAL + 3, 3); /* eight bits, no parity */
  seed(name);
  make_boot_id(boot_id);
  uint32_t boots = count_boot();
  /* A page of zeros would cost a migration nothing. */
  uint32_t *memory = (uint32_t *)(FIRST_PAGE * PAGE);
  for (uint32_t page = 0; page < pages; page++) memory[page * PAGE / 4] = random_word() | 1;

  start_timer();
  if (is_checked) fill_checked_memory(pages / MIB_PAGES, boot->upper_kib);
  out16(PM_ENABLE, POWER_BUTTON);
  uint32_t before = in32(PM_TIMER), passed = PM_TIMER_HZ, page = 0, owed = 0;
  for (uint32_t tick = 1;;) {
    if (passed >= PM_TIMER_HZ) {
      passed -= PM_TIMER_HZ;
      write("LAB ");
      for (const char *letter = name; *letter && *letter != ' '; letter++) put(*letter);
      write(" boot_id=");
      write(boot_id);
      write(" boots=");
      write_number(boots);
      write(" tick=");
      write_number(tick++);
      write("\r\n");
      if (write_every_s && tick % write_every_s == 0) count_write();
    }
    for (owed += pages ? pages_per_s : 0; owed >= WAKES_PER_S; owed -= WAKES_PER_S) {
      if (!is_checked) memory[page * PAGE / 4] = random_word() | 1;
      else if (page % MIB_PAGES == 0) rewrite_a_block();
      page = (page + 1) % pages;
    }
    if (is_checked && is_key_pressed()) check_memory();
    obey_power_button(tick, shutdown_s);
    asm volatile("sti; hlt; cli" ::: "memory");
    uint32_t now = in32(PM_TIMER);
    passed += (now - before) & PM_TIMER_MASK;
    before = now;
  }
}

static uint8_t stack[4 * PAGE] __attribute__((aligned(16), used));
asm(".globl _start\n_start: cli; mov $stack + 16384, %esp; push %ebx; call run");
