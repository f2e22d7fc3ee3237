//! The line discipline of `termios(3)`: editing, echoes, and the translation of characters.
//!
//! Typed characters enter through [`Discipline::receive`], and a program's output through
//! [`Discipline::print`]. In *canonical mode* (`ICANON`), input can be edited, and becomes readable
//! line by line. A *key* is an index into the table of special characters, such as `VERASE`.

use std::collections::VecDeque;

use crate::abi::*;
use crate::process::Signal;

/// The longest line without its end. Further characters are dropped.
const LINE_MAX: usize = 4095;
/// A writer blocks when this many bytes are unread.
const BUFFER_MAX: usize = 16 << 10;
const TAB_WIDTH: usize = 8;
const BACKSPACE: u8 = control(b'H');

/// Converts between a control character and the letter after its `^`.
const fn control(letter: u8) -> u8 {
    letter ^ 0x40
}

const DEFAULT_KEYS: [(u32, u8); 12] = [
    (VINTR, b'C'),
    (VQUIT, b'\\'),
    (VERASE, b'?'),
    (VKILL, b'U'),
    (VEOF, b'D'),
    (VSTART, b'Q'),
    (VSTOP, b'S'),
    (VSUSP, b'Z'),
    (VREPRINT, b'R'),
    (VDISCARD, b'O'),
    (VWERASE, b'W'),
    (VLNEXT, b'V'),
];

const SIGNAL_KEYS: [(u32, Signal); 3] =
    [(VINTR, Signal::INT), (VQUIT, Signal::QUIT), (VSUSP, Signal::TSTP)];

/// A byte of the line that is being edited.
#[derive(Clone, Copy, Debug)]
struct Typed {
    byte: u8,
    /// The columns that the byte's echo occupies, and that erasing it must clear.
    width: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Discipline {
    pub(super) termios: Termios,
    /// The bytes for the master.
    pub(super) output: VecDeque<u8>,
    /// Whether flow control holds back the writers of the slave.
    pub(super) is_stopped: bool,
    /// The bytes for the slave.
    input: VecDeque<u8>,
    /// In canonical mode, the lengths of the lines in `input`. An empty one is an end of file.
    lengths: VecDeque<usize>,
    /// The line that is being edited.
    line: Vec<Typed>,
    /// Whether the next character has no special meaning.
    is_quoted: bool,
    /// The cursor's column, which determines the width of a tab.
    column: usize,
}

impl Discipline {
    pub(super) fn new() -> Self {
        let mut termios = Termios {
            input: ICRNL | IXON,
            output: OPOST | ONLCR,
            control: B38400 | CS8 | CREAD,
            local: ISIG | ICANON | ECHO | ECHOE | ECHOK | ECHOCTL | ECHOKE | IEXTEN,
            ..Termios::ZERO
        };

        for (key, letter) in DEFAULT_KEYS {
            termios.keys[key as usize] = control(letter);
        }

        termios.keys[VMIN as usize] = 1;
        Self {
            termios,
            output: VecDeque::new(),
            is_stopped: false,
            input: VecDeque::new(),
            lengths: VecDeque::new(),
            line: Vec::new(),
            is_quoted: false,
            column: 0,
        }
    }

    /// Whether all these local modes are on.
    pub(super) const fn has(&self, modes: u32) -> bool {
        self.termios.local & modes == modes
    }

    pub(super) const fn key(&self, key: u32) -> u8 {
        self.termios.keys[key as usize]
    }

    /// Zero disables a key.
    const fn is_key(&self, byte: u8, key: u32) -> bool {
        byte != 0 && byte == self.key(key)
    }

    /// Whether this byte continues a UTF-8 character.
    const fn is_continuation(&self, byte: u8) -> bool {
        self.termios.input & IUTF8 != 0 && byte.leading_ones() == 1
    }

    /// Applies the settings of `tcsetattr`.
    pub(super) fn configure(&mut self, termios: Termios) {
        // A pseudoterminal always has eight bits without parity.
        let control = termios.control & !(CSIZE | PARENB) | CS8 | CREAD;
        let old = std::mem::replace(&mut self.termios, Termios { control, ..termios });

        // Without flow control, no key could restart the output.
        if old.input & IXON != 0 && termios.input & IXON == 0 {
            self.is_stopped = false;
        }

        // A change of mode makes all pending input readable: as one line, if the new mode is
        // canonical.
        if (old.local ^ termios.local) & ICANON != 0 {
            self.end_line();
            self.lengths.clear();
            if self.has(ICANON) && !self.input.is_empty() {
                self.lengths.push_back(self.input.len());
            }
        }
    }

    pub(super) fn discard_input(&mut self) {
        self.input.clear();
        self.lengths.clear();
        self.line.clear();
    }

    pub(super) fn unread(&self) -> usize {
        self.input.len()
    }

    pub(super) fn is_readable(&self) -> bool {
        if self.has(ICANON) {
            return !self.lengths.is_empty();
        }
        let least = if self.key(VTIME) == 0 { self.key(VMIN).max(1) } else { 1 };
        self.unread() >= least.into()
    }

    /// Whether the master, or else the slave, can write.
    pub(super) fn has_room(&self, for_master: bool) -> bool {
        if for_master {
            // End-of-file marks have no bytes, but must not pile up either.
            self.input.len().max(self.lengths.len()) < BUFFER_MAX
        } else {
            self.output.len() < BUFFER_MAX && !self.is_stopped
        }
    }

    /// Takes input, but never more than one line.
    pub(super) fn read(&mut self, size: usize) -> Vec<u8> {
        let length = self.lengths.pop_front().unwrap_or(self.input.len());
        if self.has(ICANON) && size < length {
            self.lengths.push_front(length - size);
        }
        self.input.drain(..size.min(length)).collect()
    }

    /// Takes a typed character. Returns the signal that it stands for.
    pub(super) fn receive(&mut self, byte: u8) -> Option<Signal> {
        let modes = self.termios.input;
        let byte = if modes & ISTRIP == 0 { byte } else { byte & i8::MAX as u8 };
        if std::mem::take(&mut self.is_quoted) {
            self.append(byte);
            return None;
        }
        if modes & IXON != 0 && (self.is_key(byte, VSTART) || self.is_key(byte, VSTOP)) {
            self.is_stopped = !self.is_key(byte, VSTART);
            return None;
        }

        let signal = SIGNAL_KEYS.iter().find(|(key, _)| self.has(ISIG) && self.is_key(byte, *key));
        if modes & IXANY != 0 || signal.is_some() {
            self.is_stopped = false;
        }
        if let Some(&(_, signal)) = signal {
            if !self.has(NOFLSH) {
                self.discard_input();
            }
            self.echo_visibly(byte);
            return Some(signal);
        }

        match byte {
            b'\r' if modes & IGNCR != 0 => {}
            b'\r' if modes & ICRNL != 0 && !self.has(ICANON) => {
                self.echo(b"\n");
                self.input.push_back(b'\n');
            }
            b'\r' if modes & ICRNL != 0 => self.edit(b'\n'),
            b'\n' if modes & INLCR != 0 => self.edit(b'\r'),
            _ => self.edit(byte),
        }
        None
    }

    /// Applies an editing key, or adds an ordinary character to the input.
    fn edit(&mut self, byte: u8) {
        let is_key = |key| self.is_key(byte, key);
        let is_extended = |key| is_key(key) && self.has(IEXTEN);
        if !self.has(ICANON) {
            self.echo_visibly(byte);
            self.input.push_back(byte);
        } else if is_key(VERASE) {
            self.erase(self.has(ECHOE));
        } else if is_key(VKILL) {
            self.erase_line();
        } else if is_extended(VWERASE) {
            let is_word =
                |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii();
            self.erase_while(|byte| !is_word(byte));
            self.erase_while(is_word);
        } else if is_extended(VLNEXT) {
            self.is_quoted = true;
            self.echo(if self.has(ECHOCTL) { &[b'^', BACKSPACE] } else { &[] });
        } else if is_extended(VREPRINT) && self.has(ECHO) {
            self.echo_visibly(byte);
            self.echo(b"\n");
            for typed in std::mem::take(&mut self.line) {
                self.append(typed.byte);
            }
        } else if byte == b'\n' {
            if (self.has(ECHO) || self.has(ECHONL)) && self.output.len() < BUFFER_MAX {
                self.print(byte);
            }
            self.line.push(Typed { byte, width: 0 });
            self.end_line();
        } else if is_key(VEOF) {
            self.end_line();
        } else if is_key(VEOL) || is_extended(VEOL2) {
            self.append(byte);
            self.end_line();
        } else {
            self.append(byte);
        }
    }

    fn append(&mut self, byte: u8) {
        let column = self.column;
        self.echo_visibly(byte);
        if self.line.len() < LINE_MAX {
            self.line.push(Typed { byte, width: self.column.saturating_sub(column) });
        }
    }

    /// Makes the edited line readable.
    fn end_line(&mut self) {
        self.lengths.push_back(self.line.len());
        self.input.extend(self.line.drain(..).map(|typed| typed.byte));
    }

    /// Removes the last character of the line, and either wipes its echo or echoes the key.
    fn erase(&mut self, wipes: bool) {
        while let Some(Typed { byte, width }) = self.line.pop() {
            if self.is_continuation(byte) {
                continue;
            }
            if !wipes {
                self.echo_visibly(self.key(VERASE));
            } else if byte == b'\t' {
                // A tab has only moved the cursor, so there is nothing to overwrite.
                self.echo(&[BACKSPACE].repeat(width));
            } else {
                self.echo(&[BACKSPACE, b' ', BACKSPACE].repeat(width));
            }
            return;
        }
    }

    fn erase_while(&mut self, is_match: impl Fn(u8) -> bool) {
        while self.line.last().is_some_and(|typed| is_match(typed.byte)) {
            self.erase(true);
        }
    }

    fn erase_line(&mut self) {
        if self.has(ECHOE | ECHOK | ECHOKE) {
            self.erase_while(|_| true);
        } else if !std::mem::take(&mut self.line).is_empty() {
            self.echo_visibly(self.key(VKILL));
            self.echo(if self.has(ECHOK) { b"\n" } else { b"" });
        }
    }

    /// Echoes are lost if the master does not read them.
    fn echo(&mut self, bytes: &[u8]) {
        if self.has(ECHO) && self.output.len() < BUFFER_MAX {
            for byte in bytes {
                self.print(*byte);
            }
        }
    }

    /// Echoes a character. Under `ECHOCTL`, a control character appears in the form `^C`.
    fn echo_visibly(&mut self, byte: u8) {
        if self.has(ECHOCTL) && byte.is_ascii_control() && byte != b'\t' {
            self.echo(&[b'^', control(byte)]);
        } else {
            self.echo(&[byte]);
        }
    }

    /// Passes a character to the master.
    pub(super) fn print(&mut self, byte: u8) {
        let modes = if self.termios.output & OPOST == 0 { 0 } else { self.termios.output };
        let column = self.column;
        let to_tab = TAB_WIDTH - self.column % TAB_WIDTH;
        let after_feed = if modes & ONLRET == 0 { column } else { 0 };
        let (bytes, column): (&[u8], _) = match byte {
            b'\n' if modes & ONLCR != 0 => (b"\r\n", 0),
            b'\n' => (b"\n", after_feed),
            b'\r' if modes & ONOCR != 0 && column == 0 => return,
            b'\r' if modes & OCRNL != 0 => (b"\n", after_feed),
            b'\r' => (b"\r", 0),
            b'\t' if modes & TABDLY == XTABS => (&[b' '; TAB_WIDTH][..to_tab], column + to_tab),
            b'\t' => (b"\t", column + to_tab),
            BACKSPACE => (&[byte], column.saturating_sub(1)),
            _ if byte.is_ascii_control() || self.is_continuation(byte) => (&[byte], column),
            _ => (&[byte], column + 1),
        };
        self.output.extend(bytes);
        self.column = column;
    }
}
