//! Scenarios without the types of their system. Everything above a run uses them, so it is compiled
//! once for all systems.
//!
//! Four *sections* of a scenario belong to its system: cluster, workload, budget and expectation.
//! Here each becomes an [`Opaque`] trait object. The `Any` traits mirror those in `sections.rs` in
//! an object-safe form. [`HasNodes`], [`HasSelectors`] and [`IsDefault`] are implemented for both
//! forms, so that some code works on typed and untyped scenarios alike.
//!
//! Reading a section needs its real type, but serde passes no context to the types that it reads.
//! So [`SectionTypes::during`] keeps the types in a thread-local variable while a file is read.

use std::any::Any;
use std::cell::RefCell;
use std::fmt::{self, Debug, Display};
use std::ops::Deref;
use std::sync::Arc;

use serde::de::{Deserializer, Error as _};
use serde::{Deserialize, Serialize, Serializer};

use super::sections::{Cluster, Expectation, Section, Workload};
use super::source_location::Path;
use super::validate::Validation;
use crate::faults::Selector;
use crate::names::NodeNames;
use crate::sut::SystemUnderTest;

/// The types of the sections that belong to a system.
pub trait Sections {
    /// [`SystemUnderTest::Cluster`].
    type Cluster;
    /// [`SystemUnderTest::Workload`].
    type Workload;
    /// [`SystemUnderTest::Budget`].
    type Budget;
    /// [`SystemUnderTest::Expectation`].
    type Expectation;
}

/// The sections of any system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Untyped;

impl Sections for Untyped {
    type Cluster = Opaque<dyn AnyCluster>;
    type Workload = Opaque<dyn AnyWorkload>;
    type Budget = Opaque<dyn AnyBudget>;
    type Expectation = Opaque<dyn AnyExpectation>;
}

/// A section whose type only its system knows. Copies share it.
#[derive(Debug)]
pub struct Opaque<T: ?Sized>(pub(super) Arc<T>);

/// The type of a section, of which only its system knows more.
#[derive(Debug)]
pub(super) struct SectionType<T: ?Sized> {
    read: fn(&mut dyn erased_serde::Deserializer<'_>) -> Result<Arc<T>, erased_serde::Error>,
    #[cfg(feature = "schema")]
    pub(super) schema: super::schema::SectionSchema,
}

/// The types of a system's sections.
#[derive(Debug)]
pub struct SectionTypes {
    cluster: SectionType<dyn AnyCluster>,
    workload: SectionType<dyn AnyWorkload>,
    budget: SectionType<dyn AnyBudget>,
    expectation: SectionType<dyn AnyExpectation>,
    default_cluster: fn() -> Arc<dyn AnyCluster>,
    default_budget: fn() -> Arc<dyn AnyBudget>,
}

thread_local! {
    /// The section types of the scenario that this thread reads or describes, and only during that.
    static TYPES: RefCell<Option<Arc<SectionTypes>>> = const { RefCell::new(None) };
}

impl SectionTypes {
    /// The section types of the system `G`.
    #[must_use]
    pub fn of<G: SystemUnderTest>() -> Self {
        Self {
            cluster: SectionType {
                read: |from| Ok(Arc::new(erased_serde::deserialize::<G::Cluster>(from)?)),
                #[cfg(feature = "schema")]
                schema: G::SECTION_SCHEMAS.cluster,
            },
            workload: SectionType {
                read: |from| Ok(Arc::new(erased_serde::deserialize::<G::Workload>(from)?)),
                #[cfg(feature = "schema")]
                schema: G::SECTION_SCHEMAS.workload,
            },
            budget: SectionType {
                read: |from| Ok(Arc::new(erased_serde::deserialize::<G::Budget>(from)?)),
                #[cfg(feature = "schema")]
                schema: G::SECTION_SCHEMAS.budget,
            },
            expectation: SectionType {
                read: |from| Ok(Arc::new(erased_serde::deserialize::<G::Expectation>(from)?)),
                #[cfg(feature = "schema")]
                schema: G::SECTION_SCHEMAS.expectation,
            },
            default_cluster: || Arc::new(G::Cluster::default()),
            default_budget: || Arc::new(G::Budget::default()),
        }
    }

    /// Calls `action`, which may read or describe scenarios with these sections.
    pub fn during<T>(self: &Arc<Self>, action: impl FnOnce() -> T) -> T {
        let before = TYPES.replace(Some(Arc::clone(self)));
        let result = action();
        TYPES.set(before);
        result
    }

    /// The section types of the scenario that this thread reads or describes.
    pub(super) fn current() -> Arc<Self> {
        TYPES.with_borrow(Clone::clone).expect("called inside of `SectionTypes::during`")
    }

    /// The type behind the object `T`.
    pub(super) fn behind<T: ?Sized + 'static>(&self) -> &SectionType<T> {
        let all: [&dyn Any; 4] = [&self.cluster, &self.workload, &self.budget, &self.expectation];
        all.into_iter().find_map(<dyn Any>::downcast_ref).expect("one of the four sections")
    }
}

/// A [`Section`] as an object.
pub trait AnySection: Debug + erased_serde::Serialize + Send + Sync {
    /// The section, for the system that it belongs to.
    fn as_any(&self) -> &dyn Any;

    /// Whether `other` is the same section with the same values.
    fn is_equal(&self, other: &dyn Any) -> bool;
}

/// A cluster that names its nodes.
pub trait HasNodes {
    /// The names of the nodes.
    fn names(&self) -> NodeNames;
}

/// Returns the new name of a node, or `None` if the node is gone.
pub type Rename<'a> = dyn Fn(&Selector) -> Option<Selector> + 'a;

/// An expectation, which mentions nodes.
pub trait HasSelectors {
    /// Renames all nodes in it. Returns `false` if one of them is gone.
    fn rename_nodes(&mut self, name: &Rename<'_>) -> bool;
}

/// A [`Cluster`] as an object.
pub trait AnyCluster: AnySection + HasNodes {
    /// The number of servers.
    fn servers(&self) -> u8 {
        self.names().servers
    }
    /// The number of clients.
    fn clients(&self) -> u8 {
        self.names().clients
    }
    /// The cluster with another number of servers.
    fn with_servers(&self, count: u8) -> Opaque<dyn AnyCluster>;
    /// The cluster with another number of clients.
    fn with_clients(&self, count: u8) -> Opaque<dyn AnyCluster>;
    /// See [`Cluster::validate`].
    fn validate(&self, validation: &mut Validation<'_>, path: &Path);
    /// See [`Cluster::plainer`].
    fn plainer(&self) -> Vec<Opaque<dyn AnyCluster>>;
    /// See [`Cluster::smaller`].
    fn smaller(&self) -> Vec<Opaque<dyn AnyCluster>>;
    /// See [`Cluster::with_fewer_commands`].
    fn with_fewer_commands(&self) -> Box<dyn Iterator<Item = Opaque<dyn AnyCluster>> + '_>;
    /// See [`Cluster::with_crash_states`].
    fn with_crash_states(&self, states: &[usize]) -> Option<Opaque<dyn AnyCluster>>;
}

/// A [`Workload`] as an object.
pub trait AnyWorkload: AnySection {
    /// See [`Workload::requests`].
    fn requests(&self) -> u32;
    /// See [`Workload::with_requests`].
    fn with_requests(&self, count: u32) -> Opaque<dyn AnyWorkload>;
    /// See [`Workload::validate`].
    fn validate(&self, validation: &mut Validation<'_>, path: &Path);
    /// See [`Workload::plainer`].
    fn plainer(&self) -> Vec<Opaque<dyn AnyWorkload>>;
}

/// A section that is not written to a file if it has its default value.
pub trait IsDefault {
    /// Whether all values are the default ones.
    fn is_default(&self) -> bool;
}

/// A fault budget as an object.
pub trait AnyBudget: AnySection + IsDefault {}

/// An [`Expectation`] as an object.
pub trait AnyExpectation: AnySection + Display {
    /// See [`Expectation::validate`].
    fn validate(&self, validation: &mut Validation<'_>, path: &Path);
    /// The expectation with other names. `None` if one of its nodes is gone.
    fn renamed(&self, name: &Rename<'_>) -> Option<Arc<dyn AnyExpectation>>;
}

impl<T: Section> AnySection for T {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn is_equal(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<T>() == Some(self)
    }
}

impl<C: Cluster> HasNodes for C {
    fn names(&self) -> NodeNames {
        self.node_names()
    }
}

impl HasNodes for Opaque<dyn AnyCluster> {
    fn names(&self) -> NodeNames {
        self.0.names()
    }
}

/// A cluster without its type.
pub(super) fn any_cluster(cluster: impl Cluster) -> Opaque<dyn AnyCluster> {
    Opaque(Arc::new(cluster))
}

/// A workload without its type.
pub(super) fn any_workload(workload: impl Workload) -> Opaque<dyn AnyWorkload> {
    Opaque(Arc::new(workload))
}

impl<C: Cluster> AnyCluster for C {
    fn with_servers(&self, count: u8) -> Opaque<dyn AnyCluster> {
        let mut changed = self.clone();
        changed.set_servers(count);
        any_cluster(changed)
    }

    fn with_clients(&self, count: u8) -> Opaque<dyn AnyCluster> {
        let mut changed = self.clone();
        changed.set_clients(count);
        any_cluster(changed)
    }

    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        Cluster::validate(self, validation, path);
    }

    fn plainer(&self) -> Vec<Opaque<dyn AnyCluster>> {
        Cluster::plainer(self).into_iter().map(any_cluster).collect()
    }

    fn smaller(&self) -> Vec<Opaque<dyn AnyCluster>> {
        Cluster::smaller(self).into_iter().map(any_cluster).collect()
    }

    fn with_fewer_commands(&self) -> Box<dyn Iterator<Item = Opaque<dyn AnyCluster>> + '_> {
        Box::new(Cluster::with_fewer_commands(self).map(any_cluster))
    }

    fn with_crash_states(&self, states: &[usize]) -> Option<Opaque<dyn AnyCluster>> {
        Cluster::with_crash_states(self, states).map(any_cluster)
    }
}

impl<W: Workload> AnyWorkload for W {
    fn requests(&self) -> u32 {
        Workload::requests(self)
    }

    fn with_requests(&self, count: u32) -> Opaque<dyn AnyWorkload> {
        any_workload(Workload::with_requests(self, count))
    }

    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        Workload::validate(self, validation, path);
    }

    fn plainer(&self) -> Vec<Opaque<dyn AnyWorkload>> {
        Workload::plainer(self).into_iter().map(any_workload).collect()
    }
}

impl<T: Default + PartialEq> IsDefault for T {
    fn is_default(&self) -> bool {
        *self == T::default()
    }
}

impl IsDefault for Opaque<dyn AnyBudget> {
    fn is_default(&self) -> bool {
        self.0.is_default()
    }
}

impl<B: Section + Default> AnyBudget for B {}

impl<E: Expectation> AnyExpectation for E {
    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        Expectation::validate(self, validation, path);
    }

    fn renamed(&self, name: &Rename<'_>) -> Option<Arc<dyn AnyExpectation>> {
        let mut changed = self.clone();
        if !changed.rename_nodes(name) {
            return None;
        }
        Some(Arc::new(changed))
    }
}

impl<E: Expectation> HasSelectors for E {
    fn rename_nodes(&mut self, name: &Rename<'_>) -> bool {
        self.rename(&mut |word| word.rename(name))
    }
}

impl HasSelectors for Opaque<dyn AnyExpectation> {
    fn rename_nodes(&mut self, name: &Rename<'_>) -> bool {
        let Some(renamed) = self.0.renamed(name) else { return false };
        self.0 = renamed;
        true
    }
}

impl<T: ?Sized> Clone for Opaque<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T: ?Sized> Deref for Opaque<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: ?Sized + AnySection> PartialEq for Opaque<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0.is_equal(other.0.as_any())
    }
}

impl<T: ?Sized + AnySection> Eq for Opaque<T> {}

impl<T: ?Sized + AnySection> Serialize for Opaque<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        erased_serde::serialize(&*self.0, serializer)
    }
}

/// A section that a file may leave out.
pub trait Optional {
    /// What the system of the scenario assumes then.
    fn default_of_system() -> Self;
}

impl Optional for Opaque<dyn AnyCluster> {
    fn default_of_system() -> Self {
        Self((SectionTypes::current().default_cluster)())
    }
}

impl Optional for Opaque<dyn AnyBudget> {
    fn default_of_system() -> Self {
        Self((SectionTypes::current().default_budget)())
    }
}

impl<'de, T: ?Sized + 'static> Deserialize<'de> for Opaque<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut erased = <dyn erased_serde::Deserializer<'_>>::erase(deserializer);
        (SectionTypes::current().behind::<T>().read)(&mut erased)
            .map(Self)
            .map_err(D::Error::custom)
    }
}

impl Display for Opaque<dyn AnyExpectation> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(&*self.0, formatter)
    }
}

impl<T: ?Sized + AnySection> Opaque<T> {
    /// The section with its type.
    ///
    /// # Panics
    ///
    /// When the section belongs to another system.
    #[must_use]
    pub fn get<S: Section>(&self) -> &S {
        self.0.as_any().downcast_ref().expect("a scenario belongs to one system")
    }
}

impl Opaque<dyn AnyCluster> {
    pub(crate) fn edit<C: Cluster>(&mut self, edit: impl FnOnce(&mut C)) {
        let mut cluster = self.get::<C>().clone();
        edit(&mut cluster);
        *self = any_cluster(cluster);
    }
}
